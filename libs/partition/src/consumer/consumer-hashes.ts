import { hashValue } from '@sluice/foundation'
import type { Consumer } from './consumer.js'
import type { Lease } from './lease.js'

/**
 * Yields hashes of the consumers' replicated state, with which replicas are compared. A blank consumer yields nothing,
 * because it is not stored.
 */
export function* consumerHashes(consumers: readonly Consumer[], logStart: number): Generator<number> {
  for (const { row, table } of consumers) {
    const seed = hashValue(row.consumerId)
    if (row.cursor > 0 || row.grants.length > 0) yield hashValue([row.cursor, row.grants], seed)
    if (table === undefined) continue
    const { skipped, reports, lastAcked, index, outcomes, outcomeLog } = table
    if (skipped > 0 || reports.length > 0 || lastAcked !== undefined)
      yield hashValue({ skipped, reports, lastAcked }, seed)
    yield* messageHashes(index.startingAt(0), seed)
    if (outcomes === undefined) continue
    // `knownFrom` is hashed as at least the log start offset, because loading may raise it to that.
    const knownFrom = Math.max(outcomes.knownFrom, logStart)
    yield hashValue({ ...outcomeLog?.summary, revoked: undefined, knownFrom }, seed)
    yield* messageHashes(outcomeLog?.revoked ?? [], hashValue('revoked', seed))
    for (const page of outcomes.pages()) yield hashValue(page, seed)
  }
}

/** Hashes each message separately, because loading may split and join leases. */
function* messageHashes(leases: Iterable<Lease>, seed: number): Generator<number> {
  for (const lease of leases)
    if (lease.state === 'blocked')
      for (const [i, offset] of lease.offsets.entries())
        yield hashValue(
          offset,
          hashValue(lease.priorities === undefined ? lease.key : [lease.priorities[i]], seed),
        )
    else {
      const { from, to, key = -1, keys, ...shared } = lease
      const hash = hashValue(shared, seed)
      for (let offset = from; offset < to; offset++)
        yield hashValue(offset, hashValue(keys?.[offset - from] ?? key, hash))
    }
}
