import { setTimeout as delay } from 'node:timers/promises'
import { endsWithin } from '../consume/ends-within.js'
import { SluiceError } from '../sluice-error.js'
import { checker, integer } from '../value-checks.js'
import type { OutboxTable } from './outbox-table.js'

const TIMEOUT_MS = 30_000
const POLL_MS = 25

const checkOptions = checker('drained()', { timeoutMs: integer(1, 2 ** 31 - 1) }, {})

/**
 * Resolves when a relay's topics have neither waiting nor rejected rows.
 * @param errorOf returns the relay's last error for a topic that is failing
 * @throws SluiceError NOT_DRAINED; the error of the user's database library
 */
export async function awaitDrained(
  table: OutboxTable,
  options: { readonly timeoutMs?: number | undefined },
  errorOf: (topic: string) => unknown,
): Promise<void> {
  checkOptions(options)
  const timeoutMs = options.timeoutMs ?? TIMEOUT_MS
  const timeout = new AbortController()
  let waiting: readonly string[] = []
  const poll = async (): Promise<void> => {
    while (!timeout.signal.aborted) {
      // In this order, a row that moves between the two queries is not missed.
      waiting = [...(await table.backlog()).keys()]
      const { count, example } = await table.failed()
      if (example !== null)
        throw notDrained(`sluice.outbox_failed has rejected messages (${count}), such as one for ${example}`)
      if (waiting.length === 0) return
      await delay(POLL_MS)
    }
  }
  if (await endsWithin(poll(), timeoutMs)) return
  timeout.abort()
  const state =
    waiting.length === 0 ? 'the database has not responded' : `messages wait for ${waiting.join(', ')}`
  const cause = waiting.map(errorOf).find((error) => error !== undefined)
  throw notDrained(`The outbox did not drain within ${timeoutMs} ms: ${state}.`, cause)
}

function notDrained(message: string, cause?: unknown): SluiceError {
  return new SluiceError('NOT_DRAINED', message, { retriable: false, outcome: 'no', cause })
}
