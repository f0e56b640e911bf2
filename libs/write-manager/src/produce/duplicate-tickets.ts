import type { PartitionClient } from '@sluice/broker-client'
import { BrokerError, type SourceRecord } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { StoredPart } from './stored-part.js'

type Ticket = Parameters<PartitionClient['addTickets']>[1][number]

/** Points the tickets of one source request's duplicates to their originals. */
export class DuplicateTickets {
  /** By the hash of the dedup key. `earlierAt` is set. */
  readonly originals = new Map<string, StoredPart | Promise<StoredPart>>()
  /** The records that this attempt has left out permanently. A resent request has none, because their keys may have moved on. */
  readonly duplicates: SourceRecord[] = []

  /** A failure leaves the tickets unknown. It is not reported, because resending the request would not store them. */
  async store(client: Pick<PartitionClient, 'addTickets'>, timeoutMs: number): Promise<void> {
    const byPartition = new Map<PartitionInfo, Ticket[]>()
    for (const { keyHash, tickets = [] } of this.duplicates)
      for (const hash of tickets) {
        const original = await this.originals.get(keyHash!)
        if (original === undefined) continue
        const { partition, stored } = original
        const rows = byPartition.get(partition) ?? []
        rows.push({ hash, ticketOf: keyHash!, offset: stored.baseOffset, at: stored.earlierAt! })
        byPartition.set(partition, rows)
      }
    const sent = Array.from(byPartition, ([{ groupId }, rows]) =>
      client.addTickets(groupId, rows, { timeoutMs }),
    )
    for (const result of await Promise.allSettled(sent))
      if (result.status === 'rejected' && !(result.reason instanceof BrokerError)) throw result.reason
  }
}
