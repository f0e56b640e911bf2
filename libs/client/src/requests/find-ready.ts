import { setTimeout as delay } from 'node:timers/promises'
import type { Endpoint } from './endpoint.js'

/** The timeout of a whole check. A cluster without a quorum takes two seconds to report that. */
const CHECK_MS = 3000
/** How long only the current address is checked. A healthy cluster therefore gets a single request. */
const HEAD_START_MS = 250

/**
 * Returns the index of the first endpoint that passes its readiness check, or undefined if none does in time. The checks
 * overlap, so a hung load balancer does not hide the others.
 */
export async function findReady(
  endpoints: readonly Endpoint[],
  current: number,
): Promise<number | undefined> {
  const ended = new AbortController()
  const { signal } = ended
  const checks = endpoints.map(async (endpoint, index) => {
    if (index !== current) await delay(HEAD_START_MS, undefined, { signal })
    await endpoint.checkReady(CHECK_MS, signal)
    return index
  })
  try {
    const first = Promise.any(checks).catch(() => undefined)
    return await Promise.race([first, delay(CHECK_MS, undefined, { signal })])
  } finally {
    ended.abort()
  }
}
