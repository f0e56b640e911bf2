import type { JobStatus, Queue, Sluice } from '@sluice/client'
import { ignoring } from '../errors.js'
import { nextRunOf } from '../next-run.js'

/**
 * The newest messages of a partition, whose jobs still have their tickets. It is half of the broker's limit for tickets,
 * because a duplicate adds a ticket without a message.
 */
const TICKETED_MESSAGES = 500_000
const TICKET = 'ticket:'
/** The most tickets that fit into a filter. */
const FILTERED_MAX = 32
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
    if (state !== 'unknown' || !id.startsWith(TICKET)) return undefined
    this.#wanted.add(id)
    // A cluster before 0.10.0 rejects the filter.
    return (await this.#findWanted().catch(ignoring('INVALID_REQUEST')))?.get(id)
  }

  /** Lets the broker scan the unfinished and failed jobs, if the topic is large enough to have lost a ticket. */
  async #findAll(): Promise<ReadonlyMap<string, string>> {
    const wanted = this.#wanted
    this.#wanted = new Set()
    const found = new Map<string, string>()
    const partitions = await this.#sluice.listOffsets(this.#topic)
    if (partitions.every(({ start, end }) => end - start <= TICKETED_MESSAGES)) return found
    const prefixes = wanted.size > FILTERED_MAX ? [TICKET] : [...wanted].map(withoutLabel)
    const filter = { headers: { 'sluice.receipt': prefixes.map((prefix) => ({ prefix })) } }
    for await (const { id, receiptId } of this.#native.jobs({ state: SCANNED_STATES, filter })) {
      if (wanted.has(receiptId)) found.set(receiptId, id)
      if (found.size === wanted.size) break
    }
    return found
  }
}

/** Removes the dedup key or schedule id from the end of a ticket, because a filter has little room. */
function withoutLabel(ticket: string): string {
  return ticket.slice(0, ticket.indexOf(':', TICKET.length) + 1)
}
