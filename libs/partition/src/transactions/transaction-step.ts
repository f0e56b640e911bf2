import type {
  AbortedRange,
  TransactionOutcome,
  TransactionRef,
  TransactionRow,
  TransactionStart,
} from '../rows.js'

export type TransactionStep =
  | { readonly kind: 'begin'; readonly transaction: TransactionStart }
  /** An epoch above the transaction's own also fences its producer. */
  | {
      readonly kind: TransactionOutcome
      readonly transaction: TransactionRef
      /** Keeps each principal within its share of the ended transactions. Only a stored entry can lack it. */
      readonly isShared?: true
    }

interface StepEffect {
  readonly row: TransactionRow
  readonly aborted: AbortedRange | undefined
}

/** Orders the transactions of one producer, oldest first. */
export function compareTransactions(a: TransactionRef, b: TransactionRef): number {
  return a.epoch - b.epoch || a.number - b.number
}

/**
 * Returns the effect of a step on a producer's latest transaction, or `undefined` if the step is repeated or late.
 *
 * A coordinator ends a transaction everywhere before it begins the next. An older one that is still open is therefore
 * unknown to the coordinator, and counts as aborted.
 */
export function effectOf(
  known: TransactionRow | undefined,
  step: TransactionStep,
  { nextOffset, endOrder }: { readonly nextOffset: number; readonly endOrder: number },
): StepEffect | undefined {
  if (known !== undefined && !supersedes(step, known)) return undefined
  const { producerId, epoch, number } = step.transaction
  const isCommitted = step.kind === 'commit' && number === known?.number
  const firstOffset = known?.isOpen === true && !isCommitted ? known.firstOffset : undefined
  return {
    row:
      step.kind === 'begin'
        ? { ...step.transaction, isOpen: true, firstOffset: undefined }
        : { producerId, epoch, number, isOpen: false, endOrder, principal: known?.principal },
    aborted: firstOffset === undefined ? undefined : { producerId, firstOffset, lastOffset: nextOffset - 1 },
  }
}

function supersedes({ kind, transaction }: TransactionStep, known: TransactionRow): boolean {
  if (kind === 'begin' || !known.isOpen) return compareTransactions(transaction, known) > 0
  return transaction.epoch >= known.epoch && transaction.number >= known.number
}
