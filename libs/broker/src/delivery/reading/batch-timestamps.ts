import { readBatchHeader, recordPositions } from '@sluice/domain'
import { binarySearch } from '@sluice/foundation'

/** Consecutive messages with the same timestamp. Their offsets are relative to the batch. */
interface Run {
  readonly from: number
  to: number
  readonly timestampDelta: number
}

interface Timestamps {
  readonly baseTimestamp: number
  readonly runs: readonly Run[]
}

/**
 * Caches each batch's timestamps, because its jobs are acknowledged in many requests. They are kept as runs, because no
 * cache limit counts this memory, and a number for each message would be as large as a batch of small messages.
 */
const known = new WeakMap<Uint8Array, Timestamps>()

/** Returns the timestamp of the message at an offset relative to its batch, or `undefined` if there is no such message. */
export function timestampIn(batch: Uint8Array, offsetDelta: number): number | undefined {
  let timestamps = known.get(batch)
  if (timestamps === undefined) known.set(batch, (timestamps = timestampsOf(batch)))
  const { baseTimestamp, runs } = timestamps
  const run = runs[binarySearch(runs, ({ to }) => to <= offsetDelta)]
  if (run === undefined || offsetDelta < run.from) return undefined
  // The Raft log has no negative numbers, and a Kafka producer can send the timestamp -1.
  return Math.max(baseTimestamp + run.timestampDelta, 0)
}

function timestampsOf(batch: Uint8Array): Timestamps {
  const { timestampDeltas, offsetDeltas } = recordPositions(batch)
  const runs: Run[] = []
  for (const [i, timestampDelta] of timestampDeltas.entries()) {
    const from = offsetDeltas?.[i] ?? i
    const last = runs.at(-1)
    if (last?.to === from && last.timestampDelta === timestampDelta) last.to++
    else runs.push({ from, to: from + 1, timestampDelta })
  }
  return { baseTimestamp: readBatchHeader(batch).baseTimestamp, runs }
}
