import type { GroupId } from '@sluice/domain'
import { InvariantError, sharedInterval } from '@sluice/foundation'
import type { TransactionStart } from '@sluice/partition'
import { GroupSweep } from '../../replica/group-sweep.js'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import type { GroupParts } from '../groups/group-parts.js'
import type { Participants } from './participants.js'

type Parts = Pick<GroupParts, 'replicas' | 'coordinators' | 'client' | 'clock' | 'logger'>

interface Open {
  readonly transaction: TransactionStart
  /** A partition's Raft group id, or a group's name. */
  readonly participant: number | string
}

const ROUND_MS = 1000
/** Asking early is harmless, so this need not wait for the transaction's timeout, which can be an hour. */
const OVERDUE_MS = 5000
const QUERIES_PER_RPC = 500
const RPC_TIMEOUT_MS = 3000

/**
 * Asks the coordinators about transactions that stay open at this broker's partitions and groups. A coordinator sends no
 * `end` if it lost the record of a `begin` in a failover or a restore. A participant never decides alone.
 *
 * A participant asks after five seconds, and an unknown transaction is aborted.
 */
export class OverdueTransactions {
  readonly close = sharedInterval(ROUND_MS, () => this.#round())
  readonly #parts: Parts
  readonly #participants: Participants
  readonly #sweep: GroupSweep<PartitionReplica>
  /** The replicas that had open transactions in the last round. */
  #watched: readonly PartitionReplica[] = []
  /** The monotonic time of the next query about each open transaction. */
  #dueAt = new Map<string, number>()
  /** The partitions of the group log with a query in flight. */
  readonly #asked = new Set<number>()

  constructor(parts: Parts, participants: Participants) {
    this.#parts = parts
    this.#participants = participants
    this.#sweep = new GroupSweep({ groups: () => parts.replicas.all(), awakeGroups: () => this.#watched })
  }

  #round(): void {
    const { coordinators, clock } = this.#parts
    if (coordinators.partitions.length === 0) return
    const now = clock.monotonic()
    const known = this.#dueAt
    const all = this.#findOpen().map((open) => {
      const key = `${open.transaction.producerId}/${open.transaction.number}/${JSON.stringify(open.participant)}`
      return { open, key, dueAt: known.get(key) ?? now + OVERDUE_MS }
    })
    this.#dueAt = new Map(all.map(({ key, dueAt }) => [key, dueAt]))
    const byLog = new Map<GroupId, Open[]>()
    for (const { open, key } of all.filter(({ dueAt }) => dueAt <= now).sort((a, b) => a.dueAt - b.dueAt)) {
      const raftGroupId = coordinators.partitionOf(open.transaction.transactionalId)!.groupId
      const batch = byLog.get(raftGroupId) ?? []
      if (this.#asked.has(raftGroupId) || batch.length === QUERIES_PER_RPC) continue
      batch.push(open)
      byLog.set(raftGroupId, batch)
      this.#dueAt.set(key, now + OVERDUE_MS)
    }
    for (const [raftGroupId, batch] of byLog) void this.#resolve(raftGroupId, batch)
  }

  #findOpen(): Open[] {
    const openIn = ({ committed }: PartitionReplica) => committed.transactions?.open() ?? []
    this.#watched = [...this.#sweep.nextRound()].filter(
      (replica) => replica.isLeading && openIn(replica).length > 0,
    )
    return [
      ...this.#watched.flatMap((replica) =>
        openIn(replica).map((transaction) => ({ transaction, participant: replica.info.groupId })),
      ),
      ...this.#parts.coordinators.loaded.flatMap(([, { table }]) =>
        table.transactions.open().map((transaction) => ({ transaction, participant: transaction.group })),
      ),
    ]
  }

  async #resolve(raftGroupId: GroupId, overdue: readonly Open[]): Promise<void> {
    const { client, logger } = this.#parts
    const queries = overdue.map(({ transaction: { transactionalId, producerId, number }, participant }) => ({
      transactionalId,
      producerId: String(producerId),
      number,
      participant,
    }))
    this.#asked.add(raftGroupId)
    try {
      const outcomes = await client.transactionOutcomes(raftGroupId, queries, { timeoutMs: RPC_TIMEOUT_MS })
      await Promise.all(
        overdue.map(async ({ transaction: { producerId, epoch, number }, participant }, i) => {
          const outcome = outcomes[i]!
          const at =
            typeof participant === 'number' ? { partitions: [participant] } : { groups: [participant] }
          if (outcome !== 'pending') await this.#participants.end({ producerId, epoch, number }, outcome, at)
        }),
      )
    } catch (err) {
      if (err instanceof InvariantError) throw err
      logger.debug({ err, raftGroupId }, 'could not resolve overdue transactions; retrying')
    } finally {
      this.#asked.delete(raftGroupId)
    }
  }
}
