import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { RPC, RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import type { PartitionInfo } from '@sluice/metadata'
import { LookAhead } from '../src/consume/look-ahead.js'
import { publish, type Running, runReadManager } from './running-read-manager.js'

test('the parallel checks of a pass grow, and leave out the last few partitions', async () => {
  const sizesOfLooks = async (count: number): Promise<number[]> => {
    const partitions = Array.from({ length: count }, (_, groupId) => ({ groupId }) as PartitionInfo)
    let asked = 0
    const ahead = new LookAhead(() => Promise.resolve(++asked > 0), 1000)
    const sizes: number[] = []
    for (const [place, partition] of partitions.entries()) {
      await ahead.isEmpty(partition)
      ahead.checkAfter(partitions, place)
      if (asked > 0) sizes.push(asked)
      asked = 0
    }
    return sizes
  }
  expect(await sizesOfLooks(3)).toEqual([])
  expect(await sizesOfLooks(7)).toEqual([4])
  expect(await sizesOfLooks(200)).toEqual([4, 16, 64, 64, 51])
})

describe.each(['auto', 'manual', 'each'])('a consumer of 32 partitions with "ack": "%s"', (ack) => {
  const TAKES = ack === 'each' ? RpcMethod.LEASE : RpcMethod.FETCH
  const takingCodec = ack === 'each' ? RPC.LEASE.request : RPC.FETCH.request
  let running: Running
  let consumer: number

  beforeEach(async () => {
    running = await runReadManager()
    await running.createTopic('A', 32)
    consumer = await running.register('A', { ack })
  })

  afterEach(() => running.stop())

  const store = (partition: number) => publish(running.cluster, { topic: 'A', partition }, [`m${partition}`])

  async function consume(more: Record<string, unknown> = {}): Promise<unknown[]> {
    const { body } = await running.consume(consumer, 'A', { max_messages: 10, ...more })
    return (body['messages'] as { message: unknown }[]).map(({ message }) => message)
  }

  test('gets the messages between empty partitions, in their turn', async () => {
    for (const partition of [30, 3, 17]) await store(partition)
    expect(await consume()).toEqual(['m3', 'm17', 'm30'])
  })

  test('asks only the first partition for messages when all are empty', async () => {
    // A partition whose response is late on a busy machine is queried as well.
    await eventually(async () => {
      const callsBefore = running.cluster.callsOf(TAKES).length
      expect(await consume()).toEqual([])
      expect(running.cluster.callsOf(TAKES)).toHaveLength(callsBefore + 1)
    })
  })

  test('is woken by a message in a partition that was only checked for emptiness', async () => {
    const consumed = consume({ wait_ms: 30_000 })
    const { cluster } = running
    const watchedCount = (): number =>
      ack === 'each'
        ? new Set(
            cluster
              .callsOf(RpcMethod.SUBSCRIBE)
              .flatMap(({ payload }) => RPC.SUBSCRIBE.request.decode(payload).raftGroupIds),
          ).size
        : cluster.callsOf(RpcMethod.AWAIT).length
    await eventually(() => expect(watchedCount()).toBeGreaterThanOrEqual(32))
    await store(20)
    expect(await consumed).toEqual(['m20'])
  })

  test('is served although the emptiness check fails', async () => {
    running.cluster.script = ({ method }, next) => {
      if (method !== RpcMethod.IS_EMPTY) return next()
      throw new BrokerError('INTERNAL', 'the check has failed', { outcome: 'no' })
    }
    await store(25)
    expect(await consume()).toEqual(['m25'])
  })

  test('gets its message again in a retry, although the partition failed to look it up', async () => {
    const request = async (headers: Record<string, string>) => {
      const body = { consumer_id: consumer, topic_name: 'A' }
      return (
        await running.request('POST', '/consumer/consume', body, {
          'x-request-id': 'ab'.repeat(16),
          ...headers,
        })
      ).body
    }
    await store(20)
    expect(await request({ 'x-sluice-try': '1' })).toMatchObject({ message: 'm20' })
    running.cluster.script = ({ method, payload }, next) => {
      const taking = method === TAKES ? takingCodec.decode(payload) : undefined
      if (taking?.request.lookupOnly !== true || taking.raftGroupId !== running.cluster.groupOf('A', 20))
        return next()
      throw new BrokerError('OVERLOADED', 'it has too much to do', { component: 'broker', outcome: 'no' })
    }
    expect(await request({ 'x-sluice-try': '2', 'x-sluice-retry': '1' })).toMatchObject({ message: 'm20' })
  })

  test('gets no empty response while one partition fails', async () => {
    const broken = running.cluster.groupOf('A', 9)
    running.cluster.script = ({ method, payload }, next) => {
      if (method !== RpcMethod.IS_EMPTY && method !== TAKES) return next()
      if ((method === TAKES ? takingCodec : RPC.IS_EMPTY.request).decode(payload).raftGroupId !== broken)
        return next()
      throw new BrokerError('OVERLOADED', 'it has too much to do', { component: 'broker', outcome: 'no' })
    }
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ code: 'OVERLOADED' })
  })
})
