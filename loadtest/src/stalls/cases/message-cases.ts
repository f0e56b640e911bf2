import { verified } from '../failure.js'
import type { Fields } from '../http-client.js'
import type { Site } from '../site.js'
import type { StallCase } from '../stall-case.js'
import { ALONE, http, LARGE } from './http-case.js'
import {
  active,
  activeWithOptions,
  backlog,
  completed,
  consumed,
  type Data,
  empty,
  erased,
  ERROR,
  type Fixture,
  GROUP,
  groups,
  headers,
  HOUR_MS,
  job,
  jobs,
  MANY_HEADERS,
  NEEDLE,
  newGroup,
  nightly,
  prioritised,
  prioritisedBacklog,
  range,
  resultsOf,
  schedules,
  shared,
  sharedGroups,
  sharedProducers,
  sources,
  SOURCES_MAX,
  STORED,
  waiting,
  webhook,
  webhookBytes,
  webhooks,
  wide,
} from './topic-data.js'

const BATCH = { burstMax: 8 }
const batchOf =
  (fraction: number, fields: (id: string, site: Site) => Fields = () => ({})) =>
  (request: number, _data: Data, site: Site): Fields => ({
    messages: range(Math.min(site.size * fraction, 10_000), (index) => ({
      ...job(site, index),
      ...fields(`${request}-${index}`, site),
    })),
  })
const bySchedule = (index: number, { ids }: Data): Fields => ({ schedule_id: ids[index] })
const bySource = (index: number, { ids }: Data): Fields => ({ source_id: ids[index] })
const byAckId = (index: number, { ackIds }: Data): Fields => ({ ack_ids: [ackIds[index]] })
const allAckIds = (_index: number, { ackIds }: Data): Fields => ({ ack_ids: ackIds })
const byConsumer = (index: number, { ids }: Data): Fields => ({ consumer_id: Number(ids[index]) })

const publishing: readonly StallCase[] = [
  http('publish: one message', empty, (index, _, site) => job(site, index), 'offset'),
  http(
    'publish: JSON inside JSON',
    empty,
    (_index, _, site) => ({ message: webhook(webhookBytes(site)) }),
    'offset',
    LARGE,
  ),
  http('publish: large batch', empty, batchOf(2), 'count', BATCH),
  http(
    'publish: batch with many headers',
    empty,
    batchOf(0.2, () => ({ headers: MANY_HEADERS })),
    'count',
    BATCH,
  ),
  http(
    'publish: batch with dedup keys',
    empty,
    batchOf(2, (dedup_key) => ({ dedup_key })),
    'count',
    BATCH,
  ),
  http(
    'publish: batch of unique jobs',
    empty,
    batchOf(2, (dedup_key) => ({ dedup_key, dedup_until: 'finished' })),
    'count',
    BATCH,
  ),
  http(
    'publish: batch of kept keys',
    empty,
    batchOf(2, (dedup_key) => ({ dedup_key, dedup_until: 'removed' })),
    'count',
    BATCH,
  ),
  http(
    'publish: batch of delayed jobs',
    empty,
    batchOf(2, (schedule_id) => ({ schedule_id, delay_ms: HOUR_MS })),
    'count',
    BATCH,
  ),
  http(
    'produce',
    sharedProducers,
    (index, { topic, ids }) => ({ topic, producer_id: Number(ids[index]), message: 'row', message_id: 'id' }),
    'offset',
  ),
  http('listSources', sources, {}, 'sources'),
  http('getSource', sources, bySource, 'partitions', { burstMax: SOURCES_MAX - 1 }),
  http('deleteSource', sources, bySource, 'message', { burstMax: SOURCES_MAX - 1 }),
]

const scheduling: readonly StallCase[] = [
  http('listScheduled', STORED.delayed, {}, 'messages'),
  http('listScheduled: by id', STORED.delayed, (index) => ({ schedule_id: `id-${index}` }), 'messages'),
  http('setSchedule', schedules, (index) => ({ ...nightly(index), message: 'changed' }), 'changed'),
  http('listSchedules', schedules, {}, 'schedules'),
  http('listSchedules: by id', schedules, bySchedule, 'schedules'),
  http('listAllSchedules', schedules, {}, 'schedules'),
  http('pauseSchedule', schedules, bySchedule, 'state=paused'),
  http('resumeSchedule', schedules, bySchedule, 'next_run_at'),
  http('runSchedule', schedules, bySchedule, 'offset'),
  http('deleteSchedule', schedules, bySchedule, 'deleted'),
]

const browsing: readonly StallCase[] = [
  http('browseMessages: many partitions', wide, {}, 'messages'),
  http('browseMessages: large values', webhooks, {}, 'messages', LARGE),
  http('browseMessages: many headers', headers, { max_messages: 1000 }, 'messages', LARGE),
  http('browseMessages: erased messages', erased, { partition: 1, offset: 0 }, 'messages'),
  http('browseMessages: by time', backlog, { time: 1 }, 'messages'),
  http('browseMessages: key in a backlog', backlog, { key: NEEDLE }, 'messages', { isScan: true }),
  http('browseMessages: text in JSON inside JSON', webhooks, { contains: NEEDLE }, 'messages', {
    isScan: true,
  }),
]

const page = (max_messages: number): Fields => ({ max_messages, wait_ms: 10_000 })
const fair = shared(async (site) => {
  const data = await jobs(site, { order: 'fair' })
  await consumed(site, data, undefined, 1)
  return data
})
const manual: Fixture = async (site) => {
  const data = await jobs(site, { ack: 'manual', lease_ms: undefined })
  await site.http.send('consumeByBody', { ...data.member, max_messages: 10_000 })
  return data
}
const AUTO = { ack: 'auto', lease_ms: undefined }

const consuming: readonly StallCase[] = [
  ...['any', 'key', 'time', 'fair'].map((order) =>
    http(
      `consumeByBody: backlog in ${order} order`,
      newGroup(backlog, { order }),
      { max_messages: 1, wait_ms: 10_000 },
      'messages',
      order === 'key' ? { burstMax: 900 } : {},
    ),
  ),
  http(
    'consumeByBody: partition order',
    newGroup(wide, { order: 'partition' }),
    { ...page(10), member: 'one' },
    'messages',
    ALONE,
  ),
  http('consumeByBody: large page', newGroup(backlog), page(10_000), 'messages', ALONE),
  http('consumeByBody: prioritised backlog', newGroup(prioritisedBacklog), page(1), 'messages'),
  http(
    'consumeByBody: large page of prioritised jobs',
    newGroup(prioritisedBacklog, { max_stalls: 1 }),
    page(10_000),
    'messages',
    ALONE,
  ),
  http(
    'consumeByBody: jobs that start at once',
    newGroup(prioritised, { max_stalls: 0 }),
    { ...page(10_000), starts_at_once: true },
    'messages',
    ALONE,
  ),
  http('consumeByBody: many partitions', newGroup(wide), page(2), 'messages'),
  http('consumeByBody: large values', newGroup(webhooks), page(100), 'messages', ALONE),
  http('consumeByBody: many headers', newGroup(headers), page(10_000), 'messages', ALONE),
  http('consumeByBody: erased messages', newGroup(erased, AUTO), page(1), 'messages', { burstMax: 900 }),
  http(
    'consumeByBody: filter in a backlog',
    newGroup(backlog, { filter: { key: NEEDLE } }),
    page(1),
    'messages',
    { ...ALONE, isScan: true },
  ),
  http('consumeByQuery', newGroup(backlog, AUTO), page(10), 'messages'),
  {
    name: 'stream',
    covers: ['stream'],
    async prepare(site) {
      const { member } = await newGroup(backlog)(site, 0)
      const run = async (): Promise<number> => {
        for await (const chunk of await site.http.open('stream', { ...member, max_messages: 1 }))
          if ((chunk as Buffer).includes('"offset"')) return 1
        return verified(0)
      }
      return { run }
    },
    burstMax: 100,
  },
  http('acknowledge: one job', active, byAckId, 'acknowledged'),
  http(
    'acknowledge: all jobs, with results',
    active,
    (_, { ackIds }) => ({ ack_ids: ackIds, results: resultsOf(ackIds) }),
    'acknowledged',
    ALONE,
  ),
  http(
    'acknowledge: all jobs, with a discard',
    active,
    (_, { ackIds }) => ({ ack_ids: ackIds, results: resultsOf(ackIds), discard: true }),
    'acknowledged',
    ALONE,
  ),
  http('acknowledge: by offset', manual, (offset) => ({ partition: 1, offset }), 'cursor'),
  http('nack: one job', active, (index, data) => ({ ...byAckId(index, data), ...ERROR }), 'returned'),
  http(
    'nack: all jobs',
    active,
    (index, data) => ({ ...allAckIds(index, data), ...ERROR }),
    'returned',
    ALONE,
  ),
  http('nack: jobs with their own backoffs', activeWithOptions, allAckIds, 'returned', ALONE),
  http('release: one job', active, byAckId, 'released'),
  http('release: all jobs', active, allAckIds, 'released', ALONE),
  http(
    'extend: one job, with progress',
    STORED.active,
    (index, { ackIds }) => ({ ack_ids: [ackIds[index]], progress: { [ackIds[index]!]: { index } } }),
    'extended',
  ),
  http('extend: all jobs', STORED.active, allAckIds, 'extended', BATCH),
  http('seek: to a time in a backlog', newGroup(backlog), { to: new Date(0).toISOString() }, 'partitions'),
  http('seek: replays completed jobs', completed, { to: 'earliest' }, 'partitions', ALONE),
  http('seek: skips active jobs', active, { to: 'latest' }, 'partitions', ALONE),
  http('lag: many partitions', wide, {}, 'partitions'),
  http('lag: retrying jobs', STORED.retrying, {}, 'partitions'),
  http('size', wide, {}, 'size'),
  http('listKeys', fair, { group: GROUP }, 'keys'),
  http('leave', newGroup(wide, { order: 'partition' }), (index) => ({ member: `member-${index}` }), 'member'),
  http('takePermits', waiting, { per_second: 100_000, max_permits: 1 }, 'permits'),
  http('pauseConsumer', sharedGroups, byConsumer, 'paused'),
  http('resumeConsumer', sharedGroups, byConsumer, 'paused=false'),
  http(
    'deregisterConsumer',
    groups,
    (index, data) => ({ ...byConsumer(index, data), force: true }),
    'consumer_id',
  ),
  // It is last, because it adds to shared data.
  http('publish: batch for many partitions', wide, batchOf(0.2), 'count', BATCH),
]

export const MESSAGE_CASES = [...browsing, ...scheduling, ...publishing, ...consuming]
