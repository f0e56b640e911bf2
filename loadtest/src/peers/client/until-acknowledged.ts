import { setTimeout as sleep } from 'node:timers/promises'

const POLL_MS = 5
const LIMIT_MS = 30_000

/** Polls a server until no acknowledgement is pending, for a library that does not wait for its acknowledgements. */
export async function untilAcknowledged(countPending: () => Promise<number>): Promise<void> {
  const endsAt = performance.now() + LIMIT_MS
  for (let pending = await countPending(); pending > 0; pending = await countPending()) {
    if (performance.now() > endsAt) throw new Error(`${pending} messages were never acknowledged`)
    await sleep(POLL_MS)
  }
}
