import { expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { sluice as run } from '../command.js'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { stateOf } from './queries.js'

const WAIT_MS = 120_000
const TOPIC = 'full'
const BATCH_COUNT = 5000
const JOB_COUNT = 220_000
const KEPT_COUNT_MIN = 190_000

const startCluster = useClusterPerTest({ client: { timeoutMs: WAIT_MS } })

/** Returns the number of duplicates. Unlike the client library, it does not retry a rejected request. */
async function publish(keys: readonly (string | number)[]): Promise<number> {
  const messages = keys.map((key) => ({ message: '', dedup_key: String(key), dedup_until: 'removed' }))
  const response = await fetch(`${cluster.simulated.url}/topics/${TOPIC}/messages`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ messages }),
  })
  const body = (await response.json()) as { messages: { duplicate?: true }[] }
  expect(body).toMatchObject({ status: 'success' })
  return body.messages.filter(({ duplicate }) => duplicate === true).length
}

test('at the limit, the oldest completed jobs lose their keys, and a restart and a restore keep the others', async () => {
  await startCluster({ brokers: 1 })
  await sluice.createTopic(TOPIC, { partitions: 1 })
  const group = await joinGroup(sluice, TOPIC, { max_deliveries: 1, lease_ms: 3_600_000 })
  await publish(['running', 'failed'])
  await group.settle('nack', (await group.take()).slice(1))
  await eventually(
    async () => expect(await stateOf({ topic: TOPIC, dedupKey: 'failed' })).toBe('failed'),
    WAIT_MS,
  )
  for (let from = 0; from < JOB_COUNT; from += BATCH_COUNT) {
    expect(await publish(Array.from({ length: BATCH_COUNT }, (_, i) => from + i))).toBe(0)
    await group.drain()
  }
  const kept = ['running', 'failed', JOB_COUNT - KEPT_COUNT_MIN + 2, JOB_COUNT - 1]
  let evicted = 0
  const expectKeys = async (): Promise<void> => {
    await eventually(async () => expect(await publish(kept)).toBe(kept.length), WAIT_MS)
    expect(await publish([evicted++])).toBe(0)
    kept[2] = Number(kept[2]) + 1
  }
  await expectKeys()

  await cluster.down()
  await cluster.up()
  await expectKeys()

  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  await backups.restore(await backups.take())
  await expectKeys()
})

test('the replicas agree on the kept keys, and each leader knows them', async () => {
  await startCluster({ brokers: 3 })
  await sluice.createTopic(TOPIC, { partitions: 1 })
  const group = await joinGroup(sluice, TOPIC)
  await sluice.publish(TOPIC, '', { dedupKey: 'unique', dedupUntil: 'finished' })
  await publish(['kept', 'discarded'])
  await group.drain()
  await sluice.job({ topic: TOPIC, dedupKey: 'discarded' }).discard({ states: ['completed'] })
  for (const broker of cluster.processes().filter(({ name }) => name.startsWith('broker')))
    await cluster.whileDown(broker, () =>
      eventually(async () => expect(await publish(['unique', 'kept'])).toBe(2), WAIT_MS),
    )
  await eventually(async () => expect(await publish(['discarded'])).toBe(0), WAIT_MS)
  const verify = ['verify', '--broker', ...cluster.simulated.brokers.map(({ url }) => new URL(url).host)]
  await eventually(async () => expect(await run(verify, cluster)).toMatchObject({ code: 0 }), WAIT_MS)
})
