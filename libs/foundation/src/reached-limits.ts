import { systemClock } from './clock.js'
import { processLocal } from './process-local.js'
import { randomId } from './random.js'

/** A limit on what one process has open or in flight. */
export interface ProcessLimit {
  /** A constant in snake case, as in the limits reference. */
  readonly name: string
  readonly max: number
  /** Sentences that say what happens at the limit, and how to lower the usage or raise the limit. */
  readonly remedy: string
  /** True if work only waits at the limit, and is not rejected. That is a warning instead of an error. */
  readonly onlyDelays?: boolean | undefined
}

export interface ReachedLimit extends ProcessLimit {
  /** The same in the reports of all services that share a process. */
  readonly id: string
}

/** How long a limit is reported after it was last reached, so that a periodic health check sees a short peak. */
export const LIMIT_REPORTED_MS = 30_000

const byName = processLocal(() => new Map<string, { readonly limit: ReachedLimit; atMs: number }>())

/** Makes a limit a problem in the health verdict. Call it whenever the limit rejects or delays something. */
export function noteLimitReached(limit: ProcessLimit): void {
  const atMs = systemClock.monotonic()
  const known = byName().get(limit.name)
  if (known === undefined) byName().set(limit.name, { limit: { ...limit, id: randomId() }, atMs })
  else known.atMs = atMs
}

/** Returns the limits that this process has reached recently. */
export function reachedLimits(): readonly ReachedLimit[] {
  const reached = byName()
  for (const [name, { atMs }] of reached)
    if (systemClock.monotonic() - atMs > LIMIT_REPORTED_MS) reached.delete(name)
  return Array.from(reached.values(), ({ limit }) => limit)
}
