export interface StoredTicket {
  /** The result of `ticketHash`. */
  readonly hash: string
  readonly offset: number
  /** In a schedule log, the due time. */
  readonly at: number
}

/** Base64 of tickets, each as: hash 16 bytes | offset f64 | at f64, little endian. Millions of objects would not fit in memory. */
export type TicketPage = string

/**
 * Keyless tickets are counted separately.
 * A copy of a partition holds its tickets in memory, at 43 bytes each, and three times that while it is encoded.
 */
export const STORED_TICKETS_PER_PARTITION_MAX = 1_000_000
export const TICKETS_PER_PAGE = 4096
const HASH_BYTES = 16
const TICKET_BYTES = 32

export function ticketPagesOf(tickets: readonly StoredTicket[]): readonly TicketPage[] {
  const pages: TicketPage[] = []
  for (let from = 0; from < tickets.length; from += TICKETS_PER_PAGE) {
    const some = tickets.slice(from, from + TICKETS_PER_PAGE)
    const bytes = Buffer.alloc(some.length * TICKET_BYTES)
    for (const [i, { hash, offset, at }] of some.entries()) {
      bytes.write(hash, i * TICKET_BYTES, HASH_BYTES, 'hex')
      bytes.writeDoubleLE(at, bytes.writeDoubleLE(offset, i * TICKET_BYTES + HASH_BYTES))
    }
    pages.push(bytes.toString('base64'))
  }
  return pages
}

export function ticketsIn(page: TicketPage): readonly StoredTicket[] {
  const bytes = Buffer.from(page, 'base64')
  const tickets: StoredTicket[] = []
  for (let from = 0; from < bytes.length; from += TICKET_BYTES)
    tickets.push({
      hash: bytes.toString('hex', from, from + HASH_BYTES),
      offset: bytes.readDoubleLE(from + HASH_BYTES),
      at: bytes.readDoubleLE(from + HASH_BYTES + 8),
    })
  return tickets
}

export function isTicketPage(page: unknown): boolean {
  return typeof page === 'string' && Buffer.byteLength(page, 'base64') % TICKET_BYTES === 0
}

/** The tickets that the next flush adds to the database. A snapshot gets them from there. */
export class UnflushedTickets {
  #added: StoredTicket[] | undefined

  add(ticket: StoredTicket): void {
    ;(this.#added ??= []).push(ticket)
  }

  snapshot(): undefined {
    return undefined
  }

  /** No ticket is certain to be on every replica: each expires them by its own clock, and in no fixed order. */
  capture(): Iterable<number> {
    return []
  }

  drain(): readonly TicketPage[] | undefined {
    const added = this.#added
    this.#added = undefined
    return added && ticketPagesOf(added)
  }
}
