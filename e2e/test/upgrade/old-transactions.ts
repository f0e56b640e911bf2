import { expect } from '@jest/globals'
import type { Sluice } from '@sluice/client'
import { encodeRecordBatch } from '@sluice/domain'
import type { Closers } from '@sluice/foundation'
import { PRODUCE } from '@sluice/kafka-protocol'
import { TransactionClients } from '../kafka/stored-transactions.js'

const TOPIC = 'ledger'
const PARTITION = { topic: TOPIC, index: 0 }

/**
 * Has version 0.5.0 store idle ids, open transactions and an idempotent batch of a key that may only publish. Returns their check.
 * @param sluice has the admin key
 */
export async function leaveTransactions(
  sluice: Sluice,
  brokers: readonly string[],
  closers: Closers,
): Promise<() => Promise<void>> {
  const login = async (topic: string): Promise<TransactionClients> => {
    const { key } = await sluice.request('POST', '/access-keys', { scopes: [`publish:${topic}`] })
    const clients = new TransactionClients(brokers, key as string)
    closers.add('Kafka clients', () => clients.close())
    return clients
  }
  await sluice.request('POST', '/topics', { topic: TOPIC, partitions: 1 })
  const owner = await login(TOPIC)
  const firstOffset = await produceOnce(owner)

  // Each message is named after its transactional id.
  const begin = (name: string) => owner.begin(TOPIC, [name], name)
  await (await begin('idle')).end('commit')
  const [continued, resumed, fenced] = [
    await begin('continued'),
    await begin('resumed'),
    await begin('fenced'),
  ]

  return async () => {
    const [rotated, foreign] = [await login(TOPIC), await login('other')]
    await expect(resumed.resume(foreign.router()).end('abort')).rejects.toThrow('AUTHORIZATION_FAILED')
    await continued.send(PARTITION, [{ value: 'continued again' }])
    await continued.end('commit')
    await resumed.resume(rotated.router()).end('commit')
    await owner.commit(TOPIC, ['idle again'], 'idle')
    for (const id of ['idle', 'fenced']) await rotated.commit(TOPIC, [`${id} rotated`], id)
    await expect(fenced.end('commit')).rejects.toMatchObject({ isFenced: true })
    expect(await produceOnce(rotated)).toBe(firstOffset)
    await sluice.request('POST', '/transactions/free', { transactional_id: 'idle' })
    const { messages } = await sluice.request('GET', `/topics/${TOPIC}/messages?partition=1&offset=0`)
    const before = ['once', 'idle', 'continued', 'resumed']
    const after = ['continued again', 'idle again', 'idle rotated', 'fenced rotated']
    expect(messages).toMatchObject([...before, ...after].map((message) => ({ message })))
  }
}

/** Sends the same idempotent batch every time, and returns its offset. */
async function produceOnce(clients: TransactionClients): Promise<number> {
  const message = { timestamp: Date.now(), key: null, value: Buffer.from('once'), headers: [] }
  const records = encodeRecordBatch({ producerId: 7n, producerEpoch: 0, baseSequence: 0, records: [message] })
  const topicData = [{ name: TOPIC, partitionData: [{ index: 0, records }] }]
  const { baseOffset } = await clients.router().request(PARTITION, async (client) => {
    const { responses } = await client.send(PRODUCE, 9, { acks: -1, timeoutMs: 8000, topicData })
    return responses[0]!.partitionResponses[0]!
  })
  return baseOffset
}
