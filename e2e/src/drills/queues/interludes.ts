import { delay } from '@sluice/foundation'
import { pick } from '../pick.js'
import type { Job } from './history.js'
import { publishBatch } from './publisher.js'
import type { QueueRun } from './run.js'

const JUMPS_MS = [20 * 60_000, 4 * 3_600_000]
/** Covers the elections after a jump in time. */
const AFTER_JUMP_MS = 3000
const TOPICS_MAX = 4

/** The changes between two episodes, each with its probability. */
export const INTERLUDES: Readonly<
  Record<string, { share: number; play(run: QueueRun): Promise<void> | void }>
> = {
  jumpInTime: { share: 0.5, play: (run) => jump(run, pick(run.random, JUMPS_MS)) },
  restore: { share: 0.15, play: restore },
  deleteTopic: { share: 0.15, play: deleteTopic },
  addTopic: { share: 0.3, play: addTopic },
}

export async function jump(run: QueueRun, ms: number): Promise<void> {
  run.journal.add({}, `${ms / 60_000} minutes pass`)
  run.world.skip(ms)
  await delay(AFTER_JUMP_MS)
  await run.cluster.untilReady()
}

/** Restores a backup that lacks only a few new jobs. */
async function restore(run: QueueRun): Promise<void> {
  // A job that becomes due during a backup can be published twice.
  await jump(run, 60_000)
  const directory = await run.backups.take()
  const later = await run.connected(() => publishBatch(run, pick(run.random, run.topics)))
  run.journal.add({}, 'a backup is restored')
  await run.backups.restore(directory)
  erase(run, later)
}

/** The next episode creates the topic again. */
async function deleteTopic(run: QueueRun): Promise<void> {
  const topic = pick(run.random, run.topics)
  run.journal.add({}, `${topic} is deleted`)
  await run.connected(() => run.client.request('DELETE', `/topics/${topic}`))
  run.newTopics.add(topic)
  run.deletedTopics.add(topic)
  erase(
    run,
    [...run.jobs.values()].filter((job) => job.topic === topic),
  )
}

function addTopic(run: QueueRun): void {
  if (run.topics.length === TOPICS_MAX) return
  const topic = `extra-${run.topics.length}`
  run.topics.push(topic)
  run.newTopics.add(topic)
}

function erase(run: QueueRun, jobs: readonly Job[]): void {
  for (const job of jobs) {
    run.jobs.delete(job.name)
    for (const { tracks } of run.services) tracks.delete(job)
    run.erasedJobs.push(job)
  }
}
