import { invariant } from '@sluice/foundation'
import { batchesOf, countBefore } from './batch-lists.js'
import type { BatchRow, MemoryTables } from './memory-tables.js'
import { Transaction } from './transaction.js'

export type Damage =
  | {
      /**
       * `page`: the rows fail PostgreSQL's page checksum. `bytes`: a bit flips on a server without page checksums.
       * `missing`: the rows disappear.
       */
      readonly kind: 'page' | 'bytes' | 'missing'
      readonly groupId: number
      /** Damages the stored batch that contains this offset. */
      readonly offset: number
      /** The number of consecutive batches. Defaults to 1. */
      readonly batchCount?: number
    }
  /** A page with a partition's cursors fails its checksum. */
  | { readonly kind: 'state'; readonly groupId: number }
  /** A page of the metadata fails its checksum. */
  | { readonly kind: 'metadata' }

export function injectDamage(tables: MemoryTables, damage: Damage): void {
  const transaction = new Transaction(tables)
  if (damage.kind === 'metadata') return transaction.update(tables.metadata, { isUnreadable: true })
  const rows = tables.partitions.get(damage.groupId)
  invariant(rows !== undefined, 'the damaged partition is stored')
  if (damage.kind === 'state') return transaction.update(rows, { isUnreadable: true })
  const { kind, groupId, offset, batchCount = 1 } = damage
  const batches = batchesOf(tables, groupId)
  const first = countBefore(batches, offset + 1) - 1
  invariant(first >= 0, 'the damaged offset is stored')
  if (kind === 'missing') return transaction.deleteRange(batches, first, first + batchCount)
  for (const row of batches.slice(first, first + batchCount))
    transaction.update<BatchRow>(
      row,
      kind === 'page' ? { isUnreadable: true } : { bytes: flipped(row.bytes) },
    )
}

/** Returns a copy, because snapshots of the tables share the stored bytes. */
function flipped(bytes: Uint8Array): Uint8Array {
  const copy = Buffer.from(bytes)
  copy[copy.length - 2]! ^= 1
  return copy
}
