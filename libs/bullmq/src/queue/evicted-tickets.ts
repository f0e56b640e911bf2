import type { JobStatus, Queue, Sluice } from '@sluice/client'
import { nextRunOf } from '../next-run.js'

/**
 * The newest messages of a partition, whose jobs still have their tickets. It is half of the broker's limit for tickets,
 * because a duplicate adds a ticket without a message.
 */
const TICKETED_MESSAGES = 500_000
const SCANNED_STATES = ['waiting', 'active', 'retrying', 'failed'] as const

/**
 * Finds the jobs that can still run although the broker has evicted their tickets. A ticket is BullMQ's id of a delayed
 * job and the name of its notes, so such a job would otherwise count as removed.
 */
export class EvictedTickets {
  readonly #sluice: Sluice
  readonly #native: Queue
  readonly #topic: string
  #wanted = new Set<string>()
  readonly #findWanted = nextRunOf(() => this.#findAll())

  constructor(sluice: Sluice, native: Queue, topic: string) {
    this.#sluice = sluice
    this.#native = native
    this.#topic = topic
  }

  /**
   * Returns the position of a job whose status is `unknown` only because its ticket was evicted.
   * @param id the id in that status, which is a position if the broker has found the ticket
   */
  async find(id: string, state: JobStatus['state']): Promise<string | undefined> {
    if (state !== 'unknown' || !id.startsWith('ticket:')) return undefined
    this.#wanted.add(id)
    return (await this.#findWanted()).get(id)
  }

  /** Scans the old jobs that are unfinished or failed. Most queues have few or none. */
  async #findAll(): Promise<ReadonlyMap<string, string>> {
    const wanted = this.#wanted
    this.#wanted = new Set()
    const found = new Map<string, string>()
    const partitions = await this.#sluice.listOffsets(this.#topic)
    const last = partitions.findLast(({ start, end }) => end - start > TICKETED_MESSAGES)
    if (last === undefined) return found
    const later = new Set(partitions.slice(partitions.indexOf(last) + 1).map(({ partition }) => partition))
    for await (const { id, receiptId } of this.#native.jobs({ state: SCANNED_STATES, order: 'partition' })) {
      if (wanted.has(receiptId)) found.set(receiptId, id)
      const [partition = '', offset] = id.split(':')
      const isRecent = partition === last.partition && Number(offset) >= last.end - TICKETED_MESSAGES
      if (found.size === wanted.size || isRecent || later.has(partition)) break
    }
    return found
  }
}
