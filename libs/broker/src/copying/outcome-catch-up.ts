import { BrokerError } from '@sluice/domain'
import { delay, type RateSpacer } from '@sluice/foundation'
import { FINAL_STATES, type OutcomeWindow, type PartitionSnapshot } from '@sluice/partition'
import { isDamage, isRestoring, OFFSETS_END, type RestoredOutcomes, type Stores } from '@sluice/persistence'
import type { OutcomeCalls, WindowedRange } from './outcome-calls.js'

interface Parts {
  readonly store: Stores['outcomes']
  readonly calls: OutcomeCalls
  readonly rate: RateSpacer
}

interface Copy {
  readonly broker: number
  readonly groupId: number
  readonly state: PartitionSnapshot
  readonly signal: AbortSignal
}

/**
 * Stages the outcomes that this broker lacks for a snapshot. Ranges in which its own have the same digest are not
 * transferred. The source may be ahead of the snapshot: its newer outcomes are left out, and those that it has removed
 * since are removed here too once the log is applied.
 * @throws BrokerError, RpcError
 */
export async function stageOutcomes(parts: Parts, copy: Copy): Promise<RestoredOutcomes> {
  const { store, calls, rate } = parts
  const { broker, groupId, signal } = copy
  const kept = new Map<number, OutcomeWindow>()
  let stagedCount = 0
  const ranges = rangesOf(copy)
  // What an earlier attempt has staged is otherwise never read, and the next start deletes it.
  if (ranges.length > 0) await store.unstage(groupId)
  for (const whole of ranges) {
    const { consumerId } = whole
    const own = await ownWindow(calls, whole)
    if (own !== undefined) kept.set(consumerId, own)
    for (let from = 0; from < OFFSETS_END;) {
      signal.throwIfAborted()
      let to = OFFSETS_END
      if (own !== undefined) {
        const theirs = checked(await calls.digestOf(broker, { ...whole, from }), copy, from)
        to = theirs.to
        const ours = await unlessDamaged(calls.wholeDigest({ ...whole, from, to, window: own }))
        if (ours?.digest === theirs.digest && !isRestoring(ours.appliedIndex)) {
          from = to
          continue
        }
      }
      const part = checked(await calls.readFrom(broker, { ...whole, from, to }), copy, from)
      await delay(rate.delayAfter(part.sizeBytes), signal)
      await store.stage(stagedCount++, { groupId, consumerId, from, to: part.to }, part.outcomes)
      from = part.to
    }
  }
  return { kept, stagedCount }
}

/** @throws BrokerError, RpcError unless the source can read all outcomes of its snapshot */
export async function checkOutcomesReadable(calls: OutcomeCalls, copy: Copy): Promise<void> {
  for (const whole of rangesOf(copy))
    for (let from = 0; from < OFFSETS_END;) {
      copy.signal.throwIfAborted()
      from = checked(await calls.digestOf(copy.broker, { ...whole, from }), copy, from).to
    }
}

/** Returns one range for each consumer that has outcomes. */
function rangesOf({ groupId, state }: Copy): readonly WindowedRange[] {
  return state.cursors.flatMap(({ consumerId, outcomeLog: log }) =>
    log === undefined || FINAL_STATES.every((one) => log.segments[one].length === 0)
      ? []
      : { groupId, consumerId, from: 0, to: OFFSETS_END, window: { keptFrom: log.keptFrom, next: log.next } },
  )
}

/** Selects the outcomes that this broker may keep. It excludes those of later flushes, which no digest has covered. */
async function ownWindow(calls: OutcomeCalls, range: WindowedRange): Promise<OutcomeWindow | undefined> {
  const { window } = range
  const head = (await unlessDamaged(calls.read({ ...range, to: 0 })))?.head
  if (head?.position === undefined || isRestoring(head.appliedIndex)) return undefined
  const { next } = head.position
  return next > 0 && next <= window.next ? { ...window, next } : undefined
}

function checked<Part extends { readonly appliedIndex: number; readonly to: number }>(
  part: Part,
  { broker, state }: Copy,
  from: number,
): Part {
  if (!isRestoring(part.appliedIndex) && part.appliedIndex >= state.appliedIndex && part.to > from)
    return part
  throw new BrokerError(
    'STORAGE_FAILED',
    `broker ${broker} has not stored the job outcomes of the snapshot yet`,
    {
      component: 'broker',
    },
  )
}

/** Damaged outcomes are copied like missing ones. */
function unlessDamaged<T>(read: Promise<T>): Promise<T | undefined> {
  return read.catch((error: unknown) => {
    if (isDamage(error)) return undefined
    throw error
  })
}
