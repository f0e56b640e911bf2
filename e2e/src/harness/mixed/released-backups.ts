/** The backups that `scripts/pack-backups.js` has archived for each release, and what they contain. */
import { fileURLToPath } from 'node:url'
import type { Api } from '../api.js'
import type { Release } from './build.js'

export type BackupKind = 'directory' | 'online'

/** The messages of the topic `events`. Its consumer, whose id is 1, has read the first `READ_COUNT`. */
export const EVENTS: readonly string[] = Array.from({ length: 100 }, (_, i) => `event ${i}`)
export const READ_COUNT = 40
/** The messages of the topic `jobs`. The group `workers` has completed the first one, and the second has failed. */
const JOBS = ['completed', 'failed', 'waiting'] as const

export function archiveOf({ version }: Release): string {
  return fileURLToPath(new URL(`../../../fixtures/backups-${version}.tgz`, import.meta.url))
}

/** Version 0.3.0 introduced the backup of a data directory, and 0.4.0 the online backup. */
export function backupKindsOf({ featureLevel }: Release): readonly BackupKind[] {
  if (featureLevel < 4) return []
  return featureLevel < 5 ? ['directory'] : ['directory', 'online']
}

/** Returns true if the release's backups have a schedule in the topic `ticks`. */
export function hasSchedule({ featureLevel }: Release): boolean {
  return featureLevel >= 5
}

/** Nothing here may expire, because the archives are restored years later. */
export async function writeContents(api: Api, release: Release): Promise<void> {
  const fill = async (topic: string, messages: readonly string[]): Promise<void> => {
    await api.must('POST', '/topics', { topic, partitions: 1 })
    const producer_id = await api.registerProducer(topic)
    for (const message of messages)
      await api.must('POST', '/producer/produce', { producer_id, topic, message })
  }
  await fill('events', EVENTS)
  const reader = { topic: 'events', consumer_id: await api.registerConsumer('events') }
  await api.must('POST', '/consumer/consume', { ...reader, max_messages: READ_COUNT })

  await fill('jobs', JOBS)
  const group = { topic: 'jobs', group: 'workers', ack: 'each', deliveries_max: 1 }
  const { consumer_id } = await api.must('POST', '/consumer/register', group)
  const worker = { topic: 'jobs', consumer_id }
  for (const route of ['ack', 'nack']) {
    const { ack_id } = await api.must('POST', '/consumer/consume', { ...worker, wait_ms: 20_000 })
    await api.must('POST', `/consumer/${route}`, { ...worker, ack_ids: [ack_id] })
  }
  if (!hasSchedule(release)) return
  await fill('ticks', [])
  const schedule = JSON.stringify({ cron: '0 0 1 1 *', message: 'tick' })
  const { status, body } = await api.raw('PUT', '/topics/ticks/schedules/yearly', schedule)
  if (status >= 300) throw new Error(`the schedule was rejected: ${JSON.stringify(body)}`)
}
