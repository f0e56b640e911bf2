import { expect } from '@jest/globals'
import type { Sluice } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { CONSUMER_GROUP_HEARTBEAT } from '@sluice/kafka-protocol'
import { TransactionClients } from '../kafka/stored-transactions.js'
import { type Scenario, WAIT_MS } from './upgrade-suite.js'

const AGE_MS = 600_000
const COUNT = 30
const topic = 'events'

/** The options of an upgrade after which the release's batches are old enough to be joined. */
export const JOINING = { downtimeMs: 1.5 * AGE_MS, env: { BROKER_JOIN_BATCHES_AFTER_MS: String(AGE_MS) } }

async function readAll(sluice: Sluice, settings: object = {}): Promise<readonly Record<string, unknown>[]> {
  const { consumer_id } = await sluice.request('POST', '/consumer/register', { topic, ...settings })
  const body = { topic, consumer_id, max_messages: COUNT }
  return (await sluice.request('POST', '/consumer/consume', body))['messages'] as Record<string, unknown>[]
}

/** Joining the batches changes no message, and the features of later versions work on their topic. */
export const smallBatches: Scenario = async ({ cluster, sluice: old }) => {
  const storesRows = (condition: string) =>
    eventually(async () => {
      const query = `SELECT FROM record_batches JOIN partitions USING (group_id) WHERE topic = '${topic}' HAVING ${condition}`
      for (const id of [1, 2, 3]) expect(await cluster.query(id, query)).toHaveLength(1)
    }, WAIT_MS)
  const readView = () =>
    cluster.query(
      1,
      `SELECT message_offset, key, value, produced_at FROM messages WHERE topic = '${topic}' ORDER BY 1`,
    )

  const { producer_id } = await old.request('POST', '/producer/register', { topic })
  for (let i = 0; i < COUNT; i++)
    await old.request('POST', '/producer/produce', {
      topic,
      producer_id,
      messages: [{ key: `k${i % 3}`, message: `m${i}` }],
    })
  await storesRows(`count(*) = ${COUNT}`)
  const [messages, rows] = [await readAll(old), await readView()]
  expect(messages).toHaveLength(COUNT)

  return async ({ sluice, kafkaAddresses, closers }) => {
    await storesRows(`count(*) < ${COUNT / 2}`)
    expect(await readAll(sluice)).toMatchObject([...messages])
    expect(await readView()).toEqual(rows)

    const handled: string[] = []
    const worker = sluice.work(topic, ({ text }) => void handled.push(text))
    await eventually(() => expect(handled).toHaveLength(COUNT), WAIT_MS)
    const kafka = new TransactionClients(kafkaAddresses)
    closers.add('Kafka clients', () => kafka.close())
    const aborting = await kafka.begin(topic, ['aborted'])
    await kafka.commit(topic, ['committed'])
    await aborting.end('abort')
    await eventually(async () => {
      expect(handled.slice(COUNT)).toEqual(['committed'])
      expect(await readView()).toEqual([...rows, expect.objectContaining({ value: 'committed' })])
    }, WAIT_MS)
    await worker.close()

    const member = {
      groupId: 'new',
      memberId: 'm',
      rebalanceTimeoutMs: WAIT_MS,
      subscribedTopicNames: [topic],
    }
    const { assignment } = await kafka
      .router()
      .request({ groupId: 'new' }, (client) => client.send(CONSUMER_GROUP_HEARTBEAT, 1, member))
    expect(assignment?.topicPartitions).toHaveLength(1)
    expect(await readAll(sluice, { group: 'filtered', ack: 'each', filter: { key: 'k1' } })).toMatchObject(
      messages.filter(({ key }) => key === 'k1'),
    )
  }
}
