import { afterEach, beforeAll, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { fetchStableOffset } from '../../../src/workload/transactions/committed-reads.js'
import type { TopicPartition } from '../../../src/workload/transactions/kafka-router.js'
import type { TransactionalProducer } from '../../../src/workload/transactions/producer.js'
import { cluster, useCluster } from '../fixture.js'
import { logOf, TransactionClients } from './transaction-clients.js'

let clients: TransactionClients
let backups: SimulatedBackups
useCluster()
beforeAll(() => {
  clients = new TransactionClients(cluster)
  backups = new SimulatedBackups(currentWorld(), cluster.simulated)
})
afterEach(() => clients.close())

async function write(
  producer: TransactionalProducer,
  partitions: readonly TopicPartition[],
  value: string,
): Promise<void> {
  for (const partition of partitions) await producer.send(partition, [{ value }])
}

test('a backup finishes beside an open transaction and continuous commits, and has each commit with its offset', async () => {
  const [first, second] = await clients.createTopic('orders')
  const [third, held] = await clients.createTopic('invoices')
  await write(await clients.producer('idle', 900_000), [held], 'open')
  const producer = await clients.producer('busy')
  const state = { count: 0, isRunning: true }
  const commitNext = async (): Promise<void> => {
    await write(producer, [first, second, third], String(state.count))
    await producer.sendOffset({ ...first, groupId: 'billing', offset: state.count + 1 })
    await producer.end('commit')
    state.count++
  }
  await commitNext()
  const committing = (async () => {
    while (state.isRunning) await commitNext()
  })()
  const retries: string[] = []
  const options = {
    beforeRequest: (path: string) => delay(path.includes('part=producers') ? 30 : 0),
    onRetry: (obstacle: string) => retries.push(obstacle),
  }
  const full = await backups.take(options)
  const countBefore = state.count
  const incremental = await backups.take({ ...options, earlier: full })
  state.isRunning = false
  await committing

  await backups.restore(incremental)
  const offset = await fetchStableOffset(clients.router(), 'billing', first)
  expect(offset).toBeGreaterThan(countBefore)
  const values = Array.from({ length: offset }, (_, i) => String(i))
  for (const partition of [first, second, third]) expect(await clients.committed(partition)).toEqual(values)
  expect(await clients.committed(held)).toEqual([])
  expect(retries).toEqual([])
})

test.each([
  ['its coordinator is killed', 'a', async () => cluster.kill(await cluster.leaderOf(logOf('a')))],
  ['it expires', 'b', () => Promise.resolve()],
])(
  'a commit completes during a pause if %s, and the backup then starts another round',
  async (_, name, interrupt) => {
    const partitions = await clients.createTopic(name)
    const producer = await clients.producer(name)
    await write(producer, partitions, 'value')
    await producer.sendOffset({ ...partitions[0], groupId: name, offset: 1 })
    const retries: string[] = []
    let isPaused = false
    let committed: Promise<void> | undefined
    const directory = await backups.take({
      onRetry: (obstacle) => retries.push(obstacle),
      async beforeRequest(path) {
        isPaused ||= path.endsWith('/pause')
        // The metadata is read between the group log and the topics.
        if (!isPaused || !path.includes('metadata') || committed !== undefined) return
        committed = producer.end('commit')
        await interrupt()
        await committed
      },
    })
    expect(retries[0]).toBe('the pause of transaction commits keeps ending early')

    await backups.restore(directory)
    for (const partition of partitions) expect(await clients.committed(partition)).toEqual(['value'])
    expect(await fetchStableOffset(clients.router(), name, partitions[0])).toBe(1)
  },
)
