import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import path from 'node:path'
import { afterEach, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { FEATURES, RUNNING_LEVELS } from '@sluice/metadata'
import { makeTemporaryFolder } from '@sluice/postgres'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { RELEASES } from '../../src/harness/mixed/build.js'
import {
  archiveOf,
  backupKindsOf,
  EVENTS,
  hasSchedule,
  READ_COUNT,
} from '../../src/harness/mixed/released-backups.js'

let closers: Closers

afterEach(() => closers.closeAll())

const BACKUPS = RELEASES.flatMap((release) =>
  backupKindsOf(release).map((kind) => ({ kind, version: release.version, release })),
)

test.each(BACKUPS)('the $kind backup of version $version opens whole', async ({ kind, release }) => {
  closers = new Closers()
  const folder = makeTemporaryFolder('released-backup')
  closers.add('folder', () => rmSync(folder, { recursive: true }))
  execFileSync('tar', ['-xzf', archiveOf(release), '-C', folder])
  const backup = path.join(folder, kind)
  const cluster = await LocalCluster.start({ backup, single: kind === 'online' })
  closers.add('cluster', () => cluster.destroy())
  const { api } = cluster
  const messagesOf = ({ messages }: Record<string, unknown>) =>
    (messages as { message: string }[]).map(({ message }) => message)

  const { featureLevel } = release
  expect(await api.must('GET', '/settings')).toMatchObject({
    feature_level: featureLevel < RUNNING_LEVELS.min ? FEATURES.max : featureLevel,
  })
  const producer_id = await api.registerProducer('events')
  await api.must('POST', '/producer/produce', { producer_id, topic: 'events', message: 'new' })
  const read = async (topic: string, consumer_id: unknown) =>
    messagesOf(await api.must('POST', '/consumer/consume', { topic, consumer_id, max_messages: 1000 }))
  expect(await read('events', await api.registerConsumer('events'))).toEqual([...EVENTS, 'new'])
  expect(await read('events', 1)).toEqual([...EVENTS.slice(READ_COUNT), 'new'])

  const group = { topic: 'jobs', group: 'workers', ack: 'each', max_deliveries: 1 }
  const { consumer_id } = await api.must('POST', '/consumer/register', group)
  expect(await read('jobs', consumer_id)).toEqual(['waiting'])
  await eventually(async () => {
    expect(messagesOf(await api.must('GET', '/topics/jobs.dead/messages'))).toEqual(['failed'])
  }, 60_000)
  if (hasSchedule(release))
    expect(await api.must('GET', '/topics/ticks/schedules')).toMatchObject({
      schedules: [{ cron: '0 0 1 1 *' }],
    })
})
