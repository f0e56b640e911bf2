import { Finding } from '../journal.js'
import { SCHEDULE_ID } from '../ledger.js'
import type { Swarm } from '../swarm.js'
import { accountForJobs } from './accounting.js'

/** The longest interval between two ticks of the test's schedules. */
const INTERVAL_MS_MAX = 7 * 3_600_000

/** Jumps in time, and checks that a message for missed ticks has the deadline of the newest. */
export async function jumpOverTicks(swarm: Swarm, ms: number): Promise<void> {
  const expiries = new Map<string, number>()
  for (const { name: topic } of swarm.topics) {
    const [schedule] = (await swarm.request('listSchedules', { topic })).schedules
    // The last tick that a limit allows keeps its own deadline.
    if ((schedule?.tick_count ?? 0) + 1 >= (schedule?.limit ?? Infinity)) continue
    if (schedule?.expires_in_ms !== undefined && schedule.missed === 'one' && schedule.end_at === undefined)
      expiries.set(topic, schedule.expires_in_ms)
  }
  const earlier = new Set(swarm.topics.flatMap(({ messages }) => messages))
  const newestTickAtMin = Date.now() + ms - INTERVAL_MS_MAX
  await swarm.jump(ms)
  if (expiries.size === 0) return
  for (const { topic, statuses } of await accountForJobs(swarm))
    for (const [message, { expires_at: expiresAt }] of [...statuses.values()].flatMap((jobs) => [...jobs])) {
      if (message.id !== SCHEDULE_ID || earlier.has(message) || expiresAt === undefined) continue
      if (expiresAt < newestTickAtMin + (expiries.get(topic.name) ?? -Infinity))
        throw new Finding(
          'early-deadline',
          { topic: topic.name, message: message.name },
          `${message.name} stands for missed ticks, but expires before the newest would`,
        )
    }
}
