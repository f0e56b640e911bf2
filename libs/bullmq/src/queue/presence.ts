import { randomUUID } from 'node:crypto'
import { hostname } from 'node:os'
import type { Notes } from './notes.js'

/** Ends the id of a client that discards the completed jobs that it removes. A client without it has only hidden them. */
export const CLIENT_SUFFIX = '.discards'
const HEARTBEAT_MS = 60_000
const LIFETIME_MS = 90_000
/** The note would expire before the next heartbeat. */
const RETRY_MS = 5000

/** Lists a `Worker` or a `QueueEvents` in its queue's notes while it is open. */
export class Presence {
  readonly #notes: Notes
  readonly #id = randomUUID() + CLIENT_SUFFIX
  #timer: NodeJS.Timeout | undefined
  #retry: NodeJS.Timeout | undefined

  constructor(notes: Notes) {
    this.#notes = notes
  }

  async announce(name: string): Promise<void> {
    const client = { name, addr: `${hostname()}:${process.pid}`, openedAt: Date.now() }
    const renew = (): Promise<void> =>
      this.#notes.set('client', this.#id, { ...client, expiresAt: Date.now() + LIFETIME_MS })
    const keepRenewing = (): void =>
      void renew().catch(() => {
        clearTimeout(this.#retry)
        if (this.#timer !== undefined) this.#retry = setTimeout(keepRenewing, RETRY_MS).unref()
      })
    this.#timer ??= setInterval(keepRenewing, HEARTBEAT_MS).unref()
    await renew()
  }

  /** Deletes the client's note. A failure is ignored, because the note also expires. */
  async withdraw(): Promise<void> {
    if (this.#timer === undefined) return
    clearInterval(this.#timer)
    clearTimeout(this.#retry)
    this.#timer = undefined
    await this.#notes.writeTombstone('client', this.#id).catch(() => undefined)
  }
}

/** Returns the open clients in the format that BullMQ parses. */
export function clientListOf(notes: Notes): string {
  const clients = notes.names('client').map((id) => ({ id, ...notes.get('client', id)! }))
  return clients
    .filter(({ expiresAt }) => expiresAt > Date.now())
    .map(({ id, name, addr = 'unknown', openedAt = Date.now() }) => {
      const ageSeconds = Math.max(Math.floor((Date.now() - openedAt) / 1000), 0)
      return `id=${id} addr=${addr} name=${name} age=${ageSeconds}`
    })
    .join('\n')
}
