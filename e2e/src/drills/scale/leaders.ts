import { delay } from '@sluice/foundation'
import type { SimulatedBroker } from '../../simulation/simulated-broker.js'

const POLL_MS = 500
const LIMIT_MS = 300_000

interface Status {
  readonly partitions: readonly { readonly role: string }[]
}

/** Returns the number of partitions that these brokers lead together. */
export async function countLed(brokers: readonly SimulatedBroker[]): Promise<number> {
  const counts = await Promise.all(
    brokers.map(async ({ url }) => {
      const { partitions } = (await (await fetch(`${url}/status`)).json()) as Status
      return partitions.filter(({ role }) => role === 'leader').length
    }),
  )
  return counts.reduce((sum, count) => sum + count, 0)
}

/** Waits until these brokers lead at least `count` partitions. */
export async function untilLeading(brokers: readonly SimulatedBroker[], count: number): Promise<void> {
  const deadline = performance.now() + LIMIT_MS
  for (;;) {
    const led = await countLed(brokers)
    if (led >= count) return
    if (performance.now() > deadline)
      throw new Error(`only ${led} of ${count} partitions have their leader after ${LIMIT_MS} ms`)
    await delay(POLL_MS)
  }
}
