import { delay } from '@sluice/foundation'
import { accountForJobs, isOwed, jobFinding } from './checks/accounting.js'
import { discarding } from './commands/dead-letters.js'
import { deletion } from './commands/groups.js'
import { retry } from './commands/jobs.js'
import {
  currentGroups,
  type Group,
  matches,
  type Message,
  ownerOf,
  SCHEDULE_ID,
  type Topic,
} from './ledger.js'
import type { TopicView } from './observation.js'
import { addressOf, ignoreRejection, type Swarm } from './swarm.js'
import { acknowledge, fetchJobs } from './worker.js'

const ROUNDS_MAX = 8
/** Longer than every delay, lease and backoff. */
const JUMP_MS = 3_600_000
/** Lets the background work act on the deletions, before a retry can hide the effect. */
const CLEANUP_MS = 3000
const FINAL_STATES = new Set(['completed', 'cancelled', 'unknown'])

/** Proves that the unfinished jobs are runnable or retriable, by completing them all. */
export async function drain(swarm: Swarm): Promise<void> {
  swarm.journal.add({}, 'all groups are resumed, and drain their jobs')
  await accountForJobs(swarm)
  for (const topic of swarm.topics) await removeObstacles(swarm, topic)
  await delay(CLEANUP_MS)
  for (let round = 0; ; round++) {
    const views = await accountForJobs(swarm)
    const [left] = views.flatMap(unfinishedJobs)
    if (round > 0 && left === undefined && views.every(({ delayed }) => delayed.size === 0)) return
    if (round >= ROUNDS_MAX && left !== undefined)
      throw jobFinding('job-stuck', left.group, left.message, 'it never runs')
    for (const view of views) for (const group of view.topic.groups) await completeJobs(swarm, view, group)
    await swarm.jump(JUMP_MS)
    replaceMembers(swarm)
  }
}

/** A new member of an empty group gets all partitions at once. A returning one waits for the others to return too. */
function replaceMembers({ topics }: Swarm): void {
  for (const group of topics.flatMap(({ groups }) => groups))
    if (group.member !== undefined) group.member = `worker-${Date.now()}`
}

async function removeObstacles(swarm: Swarm, topic: Topic): Promise<void> {
  await swarm
    .request('deleteSchedule', { topic: topic.name, schedule_id: SCHEDULE_ID })
    .catch(ignoreRejection)
  for (const group of topic.groups)
    if (!currentGroups(topic).includes(group)) await deletion(swarm, topic, group).run()
  for (const group of topic.groups) {
    await swarm.request('resumeConsumer', { ...addressOf(group), force: true })
    await swarm.request('alterGroup', { topic: topic.name, group: group.name, auto_offset_reset: 'earliest' })
  }
}

async function completeJobs(
  swarm: Swarm,
  { topic, statuses, letters, stored }: TopicView,
  group: Group,
): Promise<void> {
  // A job without its message cannot be retried, but its dead letter can block other jobs.
  // The dead letter of a job that was left behind keeps its original.
  for (const letter of letters)
    if (
      (!stored.has(letter.message) || !matches(group, letter.message)) &&
      ownerOf(topic, letter.consumerId, letter.message) === group
    )
      await discarding(swarm, letter).run().catch(ignoreRejection)

  for (const [message, { state }] of statuses.get(group)!)
    if (state === 'failed') await retry(swarm, topic, group, message).run().catch(ignoreRejection)
  do for (const lease of swarm.leases) if (lease.group === group) await acknowledge(swarm, lease)
  while ((await fetchJobs(swarm, topic, group, { max_messages: 20, wait_ms: 200 })) > 0)
}

function unfinishedJobs({
  topic,
  statuses,
  stored,
}: TopicView): readonly { group: Group; message: Message }[] {
  return [...statuses].flatMap(([group, jobs]) =>
    topic.messages
      .filter(
        (message) =>
          isOwed(group, message) || (stored.has(message) && !FINAL_STATES.has(jobs.get(message)!.state)),
      )
      .map((message) => ({ group, message })),
  )
}
