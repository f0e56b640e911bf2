import { createHash } from 'node:crypto'
import type { Sluice } from '@sluice/client'
import { encodeRecordBatch } from '@sluice/domain'
import { INIT_PRODUCER_ID, PRODUCE } from '@sluice/kafka-protocol'
import type { KafkaRouter } from '../../workload/transactions/kafka-router.js'
import { TransactionalProducer } from '../../workload/transactions/producer.js'
import { poll } from '../chaos/poll.js'
import { type ClusterClients, WAIT_MS } from './cluster-clients.js'

const HOUR_MS = 3_600_000
export const EVENTS_PER_ROUND = 30
export const DUE_PER_ROUND = 3
export const LEDGER = { topic: 'ledger', index: 0 }
export const KAFKA_GROUP = 'accountants'
const FATES = ['complete', 'retry', 'fail', 'complete', 'cancel', 'fail', 'complete', 'retry'] as const

/** What the clients of one round of writes remember. */
export interface Round {
  readonly number: number
  readonly jobIds: readonly string[]
  readonly eventTimes: readonly number[]
  readonly keys: { readonly valid: string; readonly revoked: string }
  readonly kafkaBatch: string
  readonly readerId: number
}

export async function createTopics(sluice: Sluice): Promise<void> {
  const options = { partitions: 1, growth: 'off', dedupWindowMs: 2 * HOUR_MS } as const
  for (const topic of ['events', 'jobs', 'reminders', 'ledger', 'ranked'])
    await sluice.createTopic(topic, options)
  await sluice.createTopic('prices', { partitions: 1, compacted: true })
  await sluice.createTopic('shrunk', { partitions: 1 })
  await sluice.alterTopic('shrunk', { partitions: 2 })
  await sluice.publish('shrunk', 'in the closed partition', { partition: 2 })
  await sluice.alterTopic('shrunk', { partitions: 1 })
}

/**
 * Writes to every part of the state. A second round changes the pages of the first.
 * @param dueAt when the messages of `reminders` are due
 */
export async function writeRound(cluster: ClusterClients, number: number, dueAt: number): Promise<Round> {
  const { sluice } = cluster
  const [eventTimes, jobIds, keys, kafkaBatch] = await Promise.all([
    writeEvents(sluice, number),
    writeJobs(sluice, number),
    writeKeys(sluice, number),
    writeLedger(cluster, number),
  ])
  for (let n = 0; n < 9; n++)
    await sluice.publish('prices', `price ${number}.${n}`, { key: `item ${number}.${n % 3}` })
  for (let n = 0; n < DUE_PER_ROUND; n++)
    await sluice.publish('reminders', `reminder ${number}.${n}`, {
      deliverAt: dueAt + number * DUE_PER_ROUND + n,
    })
  for (const priority of [0, number]) await sluice.publish('ranked', `priority ${priority}`, { priority })
  // A message with an id is fenced in the partition that it would have had before the topic shrank.
  for (let n = 0; n < 24; n++)
    await sluice.publish('shrunk', `message ${number}.${n}`, { id: `${number}-${n}` })
  const reader = await sluice.request('POST', '/consumer/register', {
    topic: 'events',
    group: 'readers',
    ack: 'auto',
  })
  const readerId = reader['consumer_id'] as number
  await sluice.request('POST', '/consumer/consume', {
    consumer_id: readerId,
    topic: 'events',
    max_messages: 7,
  })
  return { number, jobIds, eventTimes, keys, kafkaBatch, readerId }
}

/** The publishes that the cluster must recognise when they are sent again. */
export const REPEATABLE = {
  'dedup key': (sluice, round) => sluice.publish('jobs', 'deduplicated', { dedupKey: `once ${round}` }),
  'unique key': (sluice, round) =>
    sluice.publish('jobs', 'unique', { dedupKey: `unique ${round}`, dedupUntil: 'finished' }),
  'key of a delayed job': (sluice, round) =>
    sluice.publish('jobs', 'held', { dedupKey: `held ${round}`, delayMs: 5 * HOUR_MS }),
  'source position': (sluice, round) =>
    sluice.request('POST', '/topics/jobs/messages', {
      message: 'relayed',
      source: { id: `outbox-${round}`, position: 7 },
    }),
} satisfies Record<string, (sluice: Sluice, round: number) => Promise<object>>

/** Returns the base offset. @param batch in base64 */
export async function produceBatch(router: KafkaRouter, batch: string): Promise<number> {
  const topicData = [
    { name: LEDGER.topic, partitionData: [{ index: 0, records: Buffer.from(batch, 'base64') }] },
  ]
  const { baseOffset } = await router.request(LEDGER, async (client) => {
    const { responses } = await client.send(PRODUCE, 9, { acks: -1, timeoutMs: WAIT_MS, topicData })
    return responses[0]!.partitionResponses[0]!
  })
  return baseOffset
}

/** Returns a string that does not compress, so that PostgreSQL moves a long one to the TOAST table. */
function padded(label: string, sizeBytes: number): string {
  return `${label} ${createHash('shake128', { outputLength: sizeBytes }).update(label).digest('base64')}`
}

async function writeEvents(sluice: Sluice, round: number): Promise<number[]> {
  const times: number[] = []
  for (let n = 0; n < EVENTS_PER_ROUND; n++) {
    const { timestamp } = await sluice.publish(
      'events',
      padded(`event ${round}.${n}`, n % 10 === 5 ? 7000 : 200),
    )
    if (n % 10 === 5) times.push(timestamp)
  }
  return times
}

async function writeJobs(sluice: Sluice, round: number): Promise<string[]> {
  const group = { topic: 'jobs', group: 'workers', ack: 'each', dead_letter_topic: 'dead', max_deliveries: 5 }
  const { consumer_id } = await sluice.request('POST', '/consumer/register', group)
  const ask = (verb: string, body: object): ReturnType<Sluice['request']> =>
    sluice.request('POST', `/consumer/${verb}`, { consumer_id, topic: 'jobs', ...body })
  const ids: string[] = []
  for (const [n, fate] of FATES.entries()) {
    // A delayed job is found through its ticket.
    const job = sluice.job(
      await sluice.publish('jobs', fate, n < 3 ? { delayMs: 100, dedupKey: `job ${round}.${n}` } : {}),
    )
    ids.push(job.id)
    await poll(
      async () => (await job.status()).state === 'waiting',
      WAIT_MS,
      () => `job ${job.id} is not released`,
    )
    if (fate === 'cancel') await job.cancel()
  }
  for (const publish of Object.values(REPEATABLE)) await publish(sluice, round)
  const { messages } = await ask('consume', { max_messages: 100, share_last_attempts: true })
  for (const [n, { message, ack_id }] of (messages as { message: string; ack_id: string }[]).entries()) {
    const results = { [ack_id]: padded(`result ${round}.${n}`, n === 0 ? 9000 : 20) }
    if (message === 'complete') await ask('ack', { ack_ids: [ack_id], results })
    else if (message === 'fail')
      await ask('nack', { ack_ids: [ack_id], error: 'declined', dead_letter: true })
    else await ask('nack', { ack_ids: [ack_id], error: 'busy', delay_ms: HOUR_MS })
  }
  await poll(
    async () => (await sluice.listOffsets('dead'))[0]!.end === 2 * round,
    WAIT_MS,
    () => 'a dead letter is missing',
  )
  await sluice.request('POST', '/topics/dead/discard', { partition: 1, offset: 2 * round - 1 })

  const month = ((new Date(Date.now()).getUTCMonth() + 6) % 12) + 1
  await sluice.schedule('jobs', `report-${round}`, { cron: `0 0 1 ${month} *` }, 'report')
  for (const name of ['kept', 'cancelled'])
    await sluice.publish('jobs', name, { delayMs: 4 * HOUR_MS, scheduleId: `${name}-${round}` })
  await sluice.cancel('jobs', `cancelled-${round}`)
  ids.push(
    sluice.job(
      await sluice.publish('jobs', 'delayed', { delayMs: 3 * HOUR_MS, dedupKey: `delayed ${round}` }),
    ).id,
  )
  return ids
}

/** Each round revokes a key that the previous round has stored as valid. */
async function writeKeys(sluice: Sluice, round: number): Promise<Round['keys']> {
  const create = async (name: string): Promise<string> =>
    (await sluice.request('POST', '/access-keys', { name, scopes: ['view'] }))['key'] as string
  const keys = { valid: await create(`valid-${round}`), revoked: await create(`revoked-${round}`) }
  const { access_keys } = await sluice.request('GET', '/access-keys')
  for (const { name, key_id } of access_keys as { name: string; key_id: string }[])
    if (round > 1 && name.startsWith('revoked')) await sluice.request('DELETE', `/access-keys/${key_id}`)
  return keys
}

/** Returns the batch of an idempotent producer. */
async function writeLedger(cluster: ClusterClients, round: number): Promise<string> {
  const router = cluster.kafka()
  const { producerId, producerEpoch } = await router.request(LEDGER, (client) =>
    client.send(INIT_PRODUCER_ID, 4, { transactionalId: null, transactionTimeoutMs: 0 }),
  )
  const records = [
    { timestamp: Date.now(), key: null, value: Buffer.from(`idempotent ${round}`), headers: [] },
  ]
  const batch = Buffer.from(
    encodeRecordBatch({ producerId, producerEpoch, baseSequence: 0, records }),
  ).toString('base64')
  await produceBatch(router, batch)
  const producer = await TransactionalProducer.open(router, 'bookkeeper', 900_000)
  for (const outcome of ['abort', 'commit', 'abort'] as const) {
    const offset = await producer.send(LEDGER, [{ value: `${outcome} ${round}` }])
    await producer.sendOffset({ ...LEDGER, groupId: KAFKA_GROUP, offset })
    await producer.end(outcome)
  }
  await producer.send(LEDGER, [{ value: `open ${round}` }])
  return batch
}
