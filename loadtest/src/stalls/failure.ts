import { delay, messageOf } from '@sluice/foundation'

/** A request that failed, or that succeeded without doing its work. */
export class Failure extends Error {
  readonly code: string
  readonly isRetriable: boolean

  constructor(code: string, message: string, isRetriable = false) {
    super(message)
    this.code = code
    this.isRetriable = isRetriable
  }
}

const POLL_MS = 100
const WAIT_MS_MAX = 60_000

/** Returns `itemCount`. @throws Failure if a case did less or more than it should */
export function verified(itemCount: number, expected?: number): number {
  if (expected === undefined ? itemCount > 0 : itemCount === expected) return itemCount
  throw new Failure('WRONG_RESULT', `expected ${expected ?? 'some'} items, but found ${itemCount}`, true)
}

/** Retries a step until it succeeds. It stops at an error that is not retriable, such as that of a closed client. */
export async function persistently<Result>(step: () => Promise<Result>): Promise<Result> {
  const deadline = performance.now() + WAIT_MS_MAX
  for (;;) {
    try {
      return await step()
    } catch (error) {
      if (!(error instanceof Failure && error.isRetriable) || performance.now() > deadline) throw error
    }
    await delay(POLL_MS)
  }
}

export function toFailure(error: unknown): Failure {
  return error instanceof Failure ? error : new Failure('NO_RESPONSE', messageOf(error))
}
