import { isCode } from '../sluice-error.js'
import { DEDUP_HEADER } from './outbox-publish-schema.js'
import type { Round, Row } from './outbox-table.js'

type Send = (round: Round) => Promise<void>

/**
 * Finds the stored rows of a frozen round, and makes sure that no stalled relay can store the others.
 *
 * A partition accepts only one token at each position. If it accepts a single row under a token of its own, it does not
 * have the whole round, and will reject it from now on. Otherwise the position is taken, and the round's token reveals
 * whether the round has taken it. Every relay gets the same result, also after a crash.
 */
export class RoundProbe {
  readonly #round: Round
  readonly #storedIds: string[] = []
  /** Whether the partition of each probed destination has its whole part of the round. */
  readonly #isWhole = new Map<string, boolean>()
  #probedCount = 0

  constructor(round: Round) {
    this.#round = round
  }

  /** Returns the ids of the stored rows. After a failure, the next call resumes at the row that failed. */
  async storedIds(send: Send): Promise<readonly string[]> {
    const { messages, sentToken } = this.#round
    if (typeof sentToken !== 'string') return []
    for (const row of messages.slice(this.#probedCount)) {
      if (this.#isWhole.get(destinationOf(row)) ?? (await this.#probe(row, sentToken, send)))
        this.#storedIds.push(row[0])
      this.#probedCount++
    }
    return this.#storedIds
  }

  async #probe(row: Row, sentToken: string, send: Send): Promise<boolean> {
    const accepts = async (token: string): Promise<boolean> => {
      try {
        await send({ ...this.#round, token, messages: [row] })
        return true
      } catch (error) {
        if (isCode(error, 'SOURCE_BEHIND')) return false
        throw error
      }
    }
    const isAlone = await accepts(`${sentToken}.${row[0]}`)
    const isWhole = !isAlone && (await accepts(sentToken))
    this.#isWhole.set(destinationOf(row), isWhole)
    return isAlone || isWhole
  }
}

/** Returns a string that is equal only for rows of a round that go to the same partition. */
function destinationOf([, , key, headers, deliverAt, scheduleId]: Row): string {
  if (deliverAt !== null || scheduleId !== null) return 'delayed'
  return key === null ? `keyless ${JSON.stringify(headers?.[DEDUP_HEADER] ?? null)}` : `key ${key}`
}
