import { FIRST_OUTCOME_SEQUENCE } from '@sluice/domain'
import {
  encodeOutcomes,
  FINAL_STATES,
  finalStateOf,
  isInWindow,
  isRemovedBy,
  type LoggedOutcome,
  type OutcomeDelta,
} from '@sluice/partition'
import { missingStaged, type RestoredOutcomes } from '../../outcomes/outcome-store.js'
import type { Stores } from '../../stores.js'
import { outcomeLogOf } from './memory-parts.js'
import { checkProofs, reseal } from './memory-proofs.js'
import { readable } from './pg-errors.js'
import type { Transact, Transaction } from './transaction.js'

const BLANK = { at: 0, timestamp: 0, attempts: 0, text: '', worker: '', progress: '', startedAt: 0 }

/** See `OutcomeStore`. Each outcome has its own row, so reads can end at other offsets than on PostgreSQL. */
export function memoryOutcomes(transact: Transact): Stores['outcomes'] {
  return {
    read: ({ groupId, consumerId, from, to, states, bytesMax, isBrief, window: given }) =>
      transact(({ tables }) => {
        const rows =
          given === undefined ? readable(tables.partitions.get(groupId)) : tables.partitions.get(groupId)
        checkProofs(tables, { tables: ['outcome_chunks'], scopes: [groupId] })
        const log = given === undefined ? rows && outcomeLogOf(rows, consumerId) : undefined
        const window = given ?? log
        if (window === undefined) checkProofs(tables, { tables: ['consumer_cursors'], scopes: [groupId] })
        const position = log && { keptFrom: log.keptFrom, next: log.next, removedTo: log.removedTo }
        const outcomes: LoggedOutcome[] = []
        const head = { appliedIndex: rows?.state.applied_index ?? 0, position, outcomes }
        let bytes = 0
        for (const one of within(tables.outcomes.get(groupId)?.get(consumerId), from, to)) {
          if (window === undefined || !isInWindow(one, window) || !states.includes(finalStateOf(one)))
            continue
          const { offset, sequence } = one
          const copy =
            isBrief === true ? { ...BLANK, offset, state: finalStateOf(one), sequence } : { ...one }
          bytes += encodeOutcomes([copy]).length
          if (bytes > bytesMax && one.offset > from) return { ...head, to: one.offset }
          outcomes.push(copy)
        }
        return { ...head, to }
      }),

    stage: (number, range, outcomes) =>
      transact((transaction) => {
        const { copiedOutcomes } = transaction.tables
        const staged =
          copiedOutcomes.get(range.groupId) ?? transaction.set(copiedOutcomes, range.groupId, new Map())
        transaction.set(staged, number, { range, outcomes })
      }),

    unstage: (groupId) =>
      transact((transaction) => {
        const { copiedOutcomes } = transaction.tables
        for (const one of groupId === undefined ? copiedOutcomes.keys() : [groupId])
          transaction.delete(copiedOutcomes, one)
        reseal(transaction, ['copied_outcomes'], groupId === undefined ? undefined : [groupId])
      }),
  }
}

export function writeOutcomeDelta(transaction: Transaction, groupId: number, delta: OutcomeDelta): void {
  const { consumerId, removals, added, keptFrom } = delta
  const { outcomes } = transaction.tables
  const consumers = outcomes.get(groupId) ?? transaction.set(outcomes, groupId, new Map())
  const table = consumers.get(consumerId) ?? transaction.set(consumers, consumerId, new Map())
  for (const removal of removals)
    for (const one of within(table, removal.from, removal.to))
      if (isRemovedBy(one, removal)) transaction.delete(table, one.offset)
  for (const one of added) transaction.set(table, one.offset, one)
  if (keptFrom === undefined) return
  for (const one of table.values())
    if (one.sequence < keptFrom[finalStateOf(one)]) transaction.delete(table, one.offset)
}

export function restoreOutcomes(
  transaction: Transaction,
  groupId: number,
  restored: RestoredOutcomes | undefined,
): void {
  const { outcomes, copiedOutcomes } = transaction.tables
  for (const [consumerId, table] of outcomes.get(groupId) ?? []) {
    const window = restored?.kept.get(consumerId)
    for (const one of table.values())
      if (window === undefined || !isInWindow(one, window)) transaction.delete(table, one.offset)
  }
  if ((restored?.kept.size ?? 0) === 0) reseal(transaction, ['outcome_chunks'], [groupId])
  for (let number = 0; number < (restored?.stagedCount ?? 0); number++) {
    checkProofs(transaction.tables, { tables: ['copied_outcomes'], scopes: [groupId] })
    const staged = copiedOutcomes.get(groupId)?.get(number)
    if (staged === undefined) throw missingStaged(groupId)
    const { consumerId, from, to } = staged.range
    const removals = [{ sequence: FIRST_OUTCOME_SEQUENCE, from, to, states: FINAL_STATES }]
    writeOutcomeDelta(transaction, groupId, { consumerId, removals, added: staged.outcomes })
  }
  transaction.delete(copiedOutcomes, groupId)
}

export function deletePartitionOutcomes(transaction: Transaction, groupId: number): void {
  transaction.delete(transaction.tables.outcomes, groupId)
  transaction.delete(transaction.tables.copiedOutcomes, groupId)
}

function within(
  table: ReadonlyMap<number, LoggedOutcome> | undefined,
  from: number,
  to: number,
): readonly LoggedOutcome[] {
  if (table === undefined) return []
  if (to - from < table.size)
    return Array.from({ length: to - from }, (_, i) => table.get(from + i) ?? []).flat()
  return [...table.values()]
    .filter(({ offset }) => from <= offset && offset < to)
    .sort((a, b) => a.offset - b.offset)
}
