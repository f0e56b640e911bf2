import { hashEach, Task } from '@sluice/foundation'
import type { LazySnapshot } from '@sluice/metadata'
import type { PartName } from '@sluice/partition'

/** Raise it whenever the same state would get other digests. Brokers with different formats are not compared. */
export const DIGEST_FORMAT = 3

const LABELS: Readonly<Record<string, string>> = {
  cursors: 'cursors and leases',
  sequences: 'producer sequences',
  fenced: 'idempotency keys',
  sources: 'source positions',
  heldKeys: 'held dedup keys',
  dedupKeys: 'dedup keys',
  transactions: 'transactions',
  storedTickets: 'tickets',
  prioritySpans: 'priority spans',
} satisfies Record<PartName, string>

/** The hashes of each part's rows. */
export type PartHashes = Readonly<Record<string, Iterable<number>>>

export function labelOf(part: string): string {
  return LABELS[part] ?? part
}

/** Returns the count and the sum of each part's hashes, so their order does not matter. */
export async function digestsOf(parts: PartHashes, groupId?: number): Promise<Record<string, string>> {
  const digests: Record<string, string> = {}
  const task = new Task('state digest', { owner: groupId })
  for (const [name, hashes] of Object.entries(parts)) {
    let count = 0
    let sum = 0
    for (const hash of hashes) {
      if (task.isDue()) await task.yield()
      sum = (sum + hash) >>> 0
      count++
    }
    digests[name] = `${count}:${sum.toString(16)}`
  }
  return digests
}

/** A new field of the snapshot becomes a part of `settings`. */
export function metadataHashes(snapshot: LazySnapshot): PartHashes {
  const { brokers, topics, producers, consumers, healthChecks, accessKeys = [], audit, ...rest } = snapshot
  return {
    settings: hashEach([rest]),
    brokers: hashEach(brokers),
    topics: hashEach(topics.flatMap(({ partitions, ...topic }) => [topic, ...partitions])),
    producers: hashEach(producers),
    consumers: hashEach(consumers),
    'health records': hashEach(healthChecks),
    'access keys': hashEach(accessKeys),
    'audit events': hashEach([audit.nextId, ...audit.events]),
  }
}
