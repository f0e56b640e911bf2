import type { JobQuery, JobStatus, Queue, Sluice } from '@sluice/client'
import { nextRunOf } from '../next-run.js'

type States = NonNullable<JobQuery['state']>

/** The broker's limit for the tickets of a partition. */
const TICKETS_MAX = 1_000_000
const TICKET = 'ticket:'
/** The most tickets that fit into a filter. */
const FILTERED_MAX = 32
const RUNNABLE_STATES = ['waiting', 'active', 'retrying', 'failed'] as const

/**
 * Finds the jobs whose tickets the broker has evicted. A ticket is BullMQ's id of a delayed job and the name of its
 * notes, so such a job would otherwise count as removed.
 */
export class EvictedTickets {
  readonly #sluice: Sluice
  readonly #native: Queue
  readonly #topic: string
  readonly #findRunnable = this.#sharedScan([RUNNABLE_STATES])
  /** It has its own runs, so that other lookups do not wait for the completed jobs, which can be millions. */
  readonly #findAny = this.#sharedScan([RUNNABLE_STATES, ['completed']])

  constructor(sluice: Sluice, native: Queue, topic: string) {
    this.#sluice = sluice
    this.#native = native
    this.#topic = topic
  }

  /**
   * Returns the position of a job whose status is `unknown` only because its ticket was evicted.
   * @param id the id in that status, which is a position if the broker has found the ticket
   * @param isRemoval also finds a completed job
   */
  async find(id: string, state: JobStatus['state'], isRemoval = false): Promise<string | undefined> {
    if (state !== 'unknown' || !id.startsWith(TICKET)) return undefined
    return isRemoval ? this.#findAny(id) : this.#findRunnable(id)
  }

  /** Returns a function that finds a ticket's job in these lists. Its concurrent callers share one scan. */
  #sharedScan(lists: readonly States[]): (ticket: string) => Promise<string | undefined> {
    const wanted: string[] = []
    const scan = nextRunOf(() => this.#scan(new Set(wanted.splice(0)), lists))
    return async (ticket) => {
      wanted.push(ticket)
      return (await scan()).get(ticket)
    }
  }

  async #scan(wanted: ReadonlySet<string>, lists: readonly States[]): Promise<ReadonlyMap<string, string>> {
    const found = new Map<string, string>()
    if (!(await this.#mayBeEvicted([...wanted]))) return found
    const prefixes = wanted.size > FILTERED_MAX ? [TICKET] : [...wanted].map(withoutLabel)
    const filter = { headers: { 'sluice.receipt': prefixes.map((prefix) => ({ prefix })) } }
    for (const state of lists)
      for await (const { id, receiptId } of this.#native.jobs({ state, filter })) {
        if (wanted.has(receiptId)) found.set(receiptId, id)
        if (found.size === wanted.size) return found
      }
    return found
  }

  /** Only further messages evict a ticket without a dedup key. Duplicates can evict the others even in a small topic. */
  async #mayBeEvicted(tickets: readonly string[]): Promise<boolean> {
    if (tickets.some((ticket) => ticket !== withoutLabel(ticket))) return true
    const partitions = await this.#sluice.listOffsets(this.#topic)
    return partitions.some(({ start, end }) => end - start > TICKETS_MAX)
  }
}

/** Removes the dedup key or schedule id from the end of a ticket, because a filter has little room. */
function withoutLabel(ticket: string): string {
  return ticket.slice(0, ticket.indexOf(':', TICKET.length) + 1)
}
