import { expect } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { TransactionClients } from '../kafka/stored-transactions.js'
import { leaveTransactions } from './old-transactions.js'
import { describeUpgrade, type Scenario, WAIT_MS } from './upgrade-suite.js'

const adminKey = 'x'.repeat(40)

const abortedMessages: Scenario = async ({ cluster, sluice, kafkaAddresses, closers }) => {
  const stores = (ranges: number, aborted: number) =>
    eventually(async () => {
      for (const id of [1, 2, 3]) {
        const select = (query: string) => cluster.query(id, `SELECT ${query}`)
        expect(await select('FROM aborted_ranges')).toHaveLength(ranges)
        expect(await select("FROM record_batches WHERE position('discarded' IN bytes) > 0")).toHaveLength(
          aborted,
        )
        expect(await select("value FROM messages WHERE topic = 'events' ORDER BY message_offset")).toEqual([
          { value: 'a' },
          { value: 'b' },
        ])
      }
    }, WAIT_MS)

  await sluice.request('POST', '/producer/register', { topic: 'events' })
  const kafka = new TransactionClients(kafkaAddresses, adminKey)
  closers.add('Kafka clients', () => kafka.close())
  const aborting = await kafka.begin('events', ['discarded 1', 'discarded 2'])
  await kafka.commit('events', ['a'])
  await aborting.end('abort')
  await kafka.abort('events', ['discarded 3'])
  await kafka.commit('events', ['b'])
  await stores(2, 3)

  return () => stores(0, 0)
}

const transactions: Scenario = ({ sluice, kafkaAddresses, closers }) =>
  leaveTransactions(sluice, kafkaAddresses, closers)

describeUpgrade(
  '0.5.0',
  { adminKey, env: { BROKER_ABORTED_RETENTION_MS: '0' } },
  {
    'its aborted messages are removed': abortedMessages,
    'its transactions continue, also with a rotated key': transactions,
  },
)
