// Workaround: attempts and backoff are settings of a group, so those of a single job travel in its headers.
import { type Handler, UnrecoverableError } from '@sluice/client'

/** The group's `maxDeliveries`, which no job can exceed. */
export const ATTEMPTS_MAX = 100
const BACKOFF_MS_MAX = 3_600_000

export function attemptHeaders(attempts: number, backoffMs: number): Record<string, string> {
  if (!(attempts >= 1 && attempts <= ATTEMPTS_MAX))
    throw new RangeError(`attempts must be from 1 to ${ATTEMPTS_MAX}, not ${attempts}.`)
  return { attempts: String(attempts), backoff: String(backoffMs) }
}

/** Gives a job without the headers one attempt. */
export function withOwnAttempts(handler: Handler): Handler {
  return async (message) => {
    const { attempts = 1, backoff = 0 } = message.headers
    const attemptsLeft = Number(attempts) - message.deliveryCount
    if (attemptsLeft < 0) throw new UnrecoverableError('the worker stopped during the last attempt')
    try {
      return await handler(message)
    } catch (error) {
      if (error instanceof UnrecoverableError) throw error
      if (attemptsLeft === 0)
        throw new UnrecoverableError(error instanceof Error ? error.message : String(error), { cause: error })
      message.nack({ delayMs: Math.min(Number(backoff) * 2 ** (message.deliveryCount - 1), BACKOFF_MS_MAX) })
      throw error
    }
  }
}
