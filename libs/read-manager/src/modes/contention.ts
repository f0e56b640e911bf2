import { processLocal, SerialQueue } from '@sluice/foundation'

interface Contenders {
  count: number
  readonly retries: SerialQueue
}

/** Further requests of a consumer are queued without a first attempt. */
const CONCURRENT_MAX = 8

const byConsumer = processLocal(() => new Map<number, Contenders>())

/**
 * Concurrent requests in timestamp order choose the same messages, and only one leases them. The others retry one at a
 * time, or the work would grow with the square of their number.
 * @param attempt returns false if another request was faster
 */
export async function contend(
  consumerId: number,
  attempt: () => Promise<boolean>,
  retry: () => Promise<void>,
): Promise<void> {
  const all = byConsumer()
  const contenders = all.get(consumerId) ?? { count: 0, retries: new SerialQueue() }
  all.set(consumerId, contenders)
  try {
    if (++contenders.count <= CONCURRENT_MAX && (await attempt())) return
    await contenders.retries.run(retry)
  } finally {
    if (--contenders.count === 0) all.delete(consumerId)
  }
}
