import { afterEach, expect, test } from '@jest/globals'
import { FEATURES, RUNNING_LEVELS } from '@sluice/metadata'
import { until } from '../../src/index.js'
import { inDatabase } from '../../src/harness/in-database.js'
import { currentBuild, releasedBuild, RELEASES } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { MixedLoad } from '../../src/workload/mixed-load.js'
import { TransactionClients } from '../kafka/stored-transactions.js'
import { runsJob } from './client-versions.js'
import { everyRequest, ledBy, movesOn, PARTITIONS, POSTGRES_URL, TOPIC } from './mixed-checks.js'
import { leaveJobs, leaveTicketedJobs } from './old-jobs.js'
import { expectWhole, killAll, levelOf, RAISED, storedCount } from './raise-checks.js'

const KAFKA = { BROKER_KAFKA_LISTENERS: 'default://127.0.0.1:0' }

let cluster: MixedCluster
let load: MixedLoad | undefined

afterEach(async () => {
  await load?.abort()
  load = undefined
  await cluster.destroy()
})

/** Has version 0.3.0 write two dead letters into one topic, and register a group that is its own dead-letter topic. */
async function leaveDeadLetters({ api }: MixedCluster): Promise<() => Promise<void>> {
  const messagesOf = async (topic: string): Promise<unknown[]> =>
    ((await api.get(`/topics/${topic}/messages`)).body['messages'] ?? []) as unknown[]
  const group = { group: 'mail', ack: 'each', deliveries_max: 1, dead_letter_topic: 'dead' }
  const consume = async (topic: string, wait_ms = 20_000): Promise<Record<string, unknown>> => {
    const { consumer_id } = await api.must('POST', '/consumer/register', { topic, ...group })
    return { consumer_id, ...(await api.post('/consumer/consume', { consumer_id, topic, wait_ms })).body }
  }
  for (const [i, topic] of ['state', 'plain'].entries()) {
    await api.must('POST', '/topics', { topic, partitions: 1, retention_by_key: topic === 'state' })
    const producer_id = await api.registerProducer(topic)
    await api.must('POST', '/producer/produce', { producer_id, topic, key: 'k', message: topic })
    const { consumer_id, ack_id } = await consume(topic)
    await api.must('POST', '/consumer/nack', { consumer_id, topic, ack_ids: [ack_id] })
    await consume(topic, 0)
    await until(
      async () => (await messagesOf('dead')).length > i,
      60_000,
      () => `no dead letter of ${topic}`,
    )
  }
  const loop = { topic: 'plain', group: 'loop', ack: 'each', dead_letter_topic: 'plain' }
  await api.must('POST', '/consumer/register', loop)
  return async () => {
    await api.must('POST', '/consumer/register', loop)
    expect(await api.must('POST', '/topics/dead/redrive')).toMatchObject({ moved: 2, left: 0 })
    for (const topic of ['state', 'plain'])
      expect(await consume(topic)).toMatchObject({ message: topic, offset: 0, delivery_count: 1 })
  }
}

const NUL_ERROR = 'Unexpected token \0 in JSON'

/** Version 0.3.0 cannot flush a handler's error that contains NUL, and then flushes nothing more. */
async function stallFlushes(running: MixedCluster): Promise<() => Promise<unknown>> {
  const { api } = running
  const topic_name = 'jobs'
  const producer_id = await api.registerProducer(topic_name)
  await api.must('POST', '/producer/produce', { producer_id, topic_name, message: 'm' })
  const { consumer_id } = await api.must('POST', '/consumer/register', {
    topic_name,
    ack: 'each',
    deliveries_max: 2,
  })
  const consume = (): Promise<Record<string, unknown>> =>
    api.must('POST', '/consumer/consume', { consumer_id, topic_name, wait_ms: 20_000 })
  const { ack_id } = await consume()
  await api.must('POST', '/consumer/nack', { consumer_id, topic_name, ack_ids: [ack_id], error: NUL_ERROR })
  for (const id of [1, 2, 3])
    await until(
      async () => (await running.statusOf(id))['database'] === 'failing',
      60_000,
      () => `broker ${id} still flushes`,
    )
  return consume
}

async function withKafkaClients(use: (clients: TransactionClients) => Promise<void>): Promise<void> {
  const { brokers } = (await cluster.api.must('GET', '/brokers')) as {
    brokers: { kafka_listeners: { port: number }[] }[]
  }
  const clients = new TransactionClients(brokers.map((one) => `127.0.0.1:${one.kafka_listeners[0]!.port}`))
  await use(clients).finally(() => clients.close())
}

/** Starts the brokers, and kills them as soon as one has logged `text`. */
async function killBrokersAt(text: string): Promise<void> {
  const logged = Promise.withResolvers<undefined>()
  for (const broker of cluster.brokers) {
    const { stdout, stderr } = broker.launch(currentBuild(), KAFKA)
    for (const stream of [stdout, stderr])
      stream?.on('data', () => {
        if (broker.output.includes(text)) logged.resolve(undefined)
      })
  }
  await logged.promise
  await killAll(cluster)
}

test.each(RELEASES)(
  'what version $version stored opens whole after a SIGKILL, and after kills during the first start',
  async ({ version, featureLevel }) => {
    const released = releasedBuild(version)
    cluster = await MixedCluster.create(POSTGRES_URL, 1)
    const { api, brokers } = cluster
    const others = cluster.processes().filter((one) => !brokers.includes(one))
    const up = (build: typeof released, env: Record<string, string>) =>
      Promise.all([...brokers.map((one) => one.start(build, env)), cluster.up(build, others)])
    await up(released, featureLevel >= 5 ? KAFKA : {})
    await api.must('POST', '/topics', { name: TOPIC, partitions: PARTITIONS })
    await api.must('POST', '/topics', { name: 'ledger', partitions: 1 })
    const busy = (load = await MixedLoad.start(api, TOPIC))
    const checkDeadLetters = version === '0.3.0' ? await leaveDeadLetters(cluster) : undefined
    const consumeNacked = version === '0.3.0' ? await stallFlushes(cluster) : undefined
    const checkJobs = featureLevel >= 6 ? await leaveJobs(cluster) : undefined
    const checkReceiptIds = featureLevel >= 8 ? await leaveTicketedJobs(cluster, featureLevel) : undefined
    if (featureLevel >= 6) await withKafkaClients((clients) => clients.commit('ledger', ['old']))
    else {
      const producer_id = await api.registerProducer('ledger')
      await api.must('POST', '/producer/produce', { producer_id, topic_name: 'ledger', message: 'old' })
    }
    const partitions = await ledBy(cluster, busy, released)
    await movesOn(busy, partitions)

    // The lock stops broker 1's flushes, so that its write-ahead log certainly has the only local copy of some messages.
    await inDatabase(cluster.databaseUrl(1), async (client) => {
      await client.query('BEGIN; LOCK partition_state IN EXCLUSIVE MODE')
      await movesOn(busy, partitions)
      await killAll(cluster)
    })
    expect(await storedCount(cluster, 1)).toBeLessThan(busy.acknowledged)

    const isHeld = featureLevel < RUNNING_LEVELS.min
    // Half of the releases are killed while they are held, and the others between the raise and the saving of its level.
    await killBrokersAt(isHeld && featureLevel % 2 === 0 ? RAISED : 'joined the cluster')
    await up(currentBuild(), KAFKA)
    expect(await levelOf(cluster)).toBe(isHeld ? FEATURES.max : featureLevel)
    const { audit_events } = await api.must('GET', '/audit-events?kind=feature-level-raised')
    expect(audit_events).toMatchObject(
      isHeld ? [{ reason: expect.stringContaining(`from ${featureLevel} to ${FEATURES.max}`) }] : [],
    )
    await api.must('PATCH', '/settings', { feature_level: FEATURES.max })

    await everyRequest(cluster, 'raised')
    await checkDeadLetters?.()
    await checkJobs?.()
    await checkReceiptIds?.()
    await runsJob(cluster, 'new-jobs')
    await withKafkaClients(async (clients) => {
      await clients.commit('ledger', ['new'])
      await clients.expectMessages(cluster.loadBalancer.plan, 'ledger', ['old', 'new'])
    })
    await expectWhole(cluster, busy)
    if (consumeNacked !== undefined)
      expect(await consumeNacked()).toMatchObject({ message: 'm', delivery_count: 2 })
  },
  400_000,
)
