import { skipCommand } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { isDamage, type Stores } from '@sluice/persistence'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { DamageRepair } from './damage-repair.js'
import { intactExtentOf, readIntact } from './intact-batches.js'
import type { OtherReplicas } from './other-replicas.js'

export interface RepairingReadsParts {
  readonly stores: Stores
  readonly repair: DamageRepair
  readonly others: OtherReplicas
  readonly replicas: ReadonlyMap<number, PartitionReplica>
}

/** Queries on stored batches that report damage, and never return damaged bytes or pass over a missing batch. */
export interface RepairingReads {
  readonly batches: Stores['batches']
  readonly offsetAtTime: Stores['partitions']['offsetAtTime']
}

export function repairingReads(parts: RepairingReadsParts): RepairingReads {
  const { stores, repair } = parts
  return {
    batches: {
      ...stores.batches,
      read: (groupId, offset, bytesMax) => read(parts, { groupId, offset, bytesMax }),
      async readArrivals(groupId, page) {
        const batches = await stores.batches.readArrivals(groupId, page)
        let next = page.from
        for (const { baseOffset, lastOffset, bytes } of batches) {
          if (baseOffset > next || (bytes !== null && intactExtentOf(bytes)?.baseOffset !== baseOffset)) {
            repair.suspect(groupId, next)
            // Joining would give the messages other offsets.
            if (bytes !== null) return batches.filter((batch) => batch.baseOffset < baseOffset)
          }
          next = lastOffset + 1
        }
        return batches
      },
      async searchTimestamps(groupId, search) {
        const step = await stores.batches.searchTimestamps(groupId, search)
        await checkNoGap(parts, groupId, step.to)
        return step
      },
    },
    async offsetAtTime(groupId, ms, now) {
      const offset = await stores.partitions.offsetAtTime(groupId, ms, now)
      await checkNoGap(parts, groupId, offset ?? Infinity)
      return offset
    },
  }
}

/**
 * Reads from another replica while this broker's copy is damaged.
 * @throws BrokerError MESSAGES_DAMAGED if no replica has the offset, and STORAGE_FAILED while that is not certain
 */
async function read(
  { stores, repair, others, replicas }: RepairingReadsParts,
  page: { readonly groupId: number; readonly offset: number; readonly bytesMax: number },
): Promise<readonly Uint8Array[]> {
  const { groupId, offset } = page
  try {
    const { batches } = await readIntact(stores.batches, page)
    if (batches.length > 0) return batches
  } catch (error) {
    if (!isDamage(error)) throw error
  }
  const replica = replicas.get(groupId)
  if (replica === undefined || offset < replica.logStart || offset >= replica.flushedOffset) return []
  repair.suspect(groupId, offset)
  const { name, topic } = replica.info
  const known = repair.damageOf(groupId).find(({ from, to }) => from <= offset && offset < to)
  const offsets = known === undefined ? `offset ${offset}` : `offsets ${known.from} to ${known.to - 1}`
  const details = { component: 'broker', outcome: 'no' } as const
  if (known?.state === 'lost')
    throw new BrokerError(
      'MESSAGES_DAMAGED',
      `the messages at ${offsets} of ${name} are damaged, and no replica has an intact copy: restore a backup, or give them up with "${skipCommand(topic)}"`,
      details,
    )
  const fetched = await others.batches(
    { groupId, from: offset, to: replica.flushedOffset },
    replica.flushedIndex,
  )
  if (fetched.kind === 'found') return fetched.batches.map(({ bytes }) => bytes)
  const reason = fetched.kind === 'unknown' ? fetched.reason : 'no other replica has sent them'
  throw new BrokerError(
    'STORAGE_FAILED',
    `cannot read the damaged messages at ${offsets} of ${name} yet: ${reason}`,
    details,
  )
}

/** A search by time would silently pass over the batches that are being repaired. */
async function checkNoGap({ repair }: RepairingReadsParts, groupId: number, end: number): Promise<void> {
  await repair.run()
  const gap = repair.damageOf(groupId).find(({ from, state }) => from < end && state === 'repairing')
  if (gap !== undefined)
    throw new BrokerError(
      'STORAGE_FAILED',
      `cannot search by time until offsets ${gap.from} to ${gap.to - 1} are repaired`,
      {
        component: 'broker',
        outcome: 'no',
      },
    )
}
