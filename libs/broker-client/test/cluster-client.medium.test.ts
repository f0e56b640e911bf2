import http from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals'
import { encodeJson, type FetchRequest, RpcMethod } from '@sluice/contracts'
import { DeadlineClock, ScriptedBroker, TestCluster } from '@sluice/broker/testing'
import { BrokerError, encodeRecordBatch, type GroupId, toGroupId } from '@sluice/domain'
import { type Clock, delay, SeededRandom, systemClock } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { pino } from 'pino'
import { ClusterClient } from '../src/index.js'

const logger = pino({ level: 'silent' })
const TIMEOUT_MS = 60_000
const clock = new DeadlineClock()
let cluster: TestCluster
let client: ClusterClient

function connect(source: Clock = clock): ClusterClient {
  const made = new ClusterClient({
    clusterId: cluster.clusterId,
    nodeId: 'manager-1',
    seeds: cluster.addresses(),
    clock: source,
    random: new SeededRandom(7),
    logger,
  })
  made.start()
  return made
}

function batch(sequence: number, ...values: string[]): Uint8Array {
  return encodeRecordBatch({
    records: values.map((value) => ({ timestamp: 1000, key: null, value: Buffer.from(value), headers: [] })),
    producerId: 77n,
    producerEpoch: 0,
    baseSequence: sequence,
  })
}

function createTopic(topic: string, partitions = 1): void {
  cluster.metadata.propose({ kind: 'create-topic', at: 1, topic, partitions })
}

beforeEach(async () => {
  cluster = await TestCluster.start()
  client = connect()
  await eventually(() => expect(client.metadata.ready).toBe(true))
})

afterEach(async () => {
  await client.close()
  await cluster.close()
})

test('a request to a deleted topic fails with TOPIC_NOT_FOUND before its timeout', async () => {
  createTopic('orders')
  await eventually(() => expect(client.metadata.state.topic('orders')).toBeDefined())
  const group = toGroupId(cluster.groupOf('orders'))
  cluster.script = (call, carryOut) => {
    if (call.method === RpcMethod.PRODUCE)
      throw new BrokerError('NOT_LEADER', 'no replica here', { outcome: 'unknown' })
    return carryOut()
  }
  const produced = client.partitions.produce(group, batch(0, 'a'), { timeoutMs: TIMEOUT_MS })
  await eventually(() => expect(cluster.callsOf(RpcMethod.PRODUCE).length).toBeGreaterThan(0))
  cluster.metadata.propose({ kind: 'delete-topic', at: 1, topic: 'orders' })
  await expect(produced).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
  await expect(client.partitions.offsets(group, 0, { timeoutMs: TIMEOUT_MS })).rejects.toMatchObject({
    code: 'TOPIC_NOT_FOUND',
  })
})

test('a client that is older than the cluster is not ready, until it understands the metadata again', async () => {
  createTopic('orders')
  await eventually(() => expect(client.metadata.state.topic('orders')).toBeDefined())
  cluster.script = (call, carryOut) => {
    if (call.method !== RpcMethod.META_FOLLOW) return carryOut()
    const future = [cluster.metadata.version + 1, { kind: 'split-partition', at: 1 }]
    return encodeJson({ entries: [future], version: cluster.metadata.version + 1 })
  }
  createTopic('more')
  await eventually(() => expect(client.metadata.ready).toBe(false))
  expect(client.metadata.state.topic('orders')).toBeDefined()
  cluster.script = (_call, carryOut) => carryOut()
  await eventually(() => expect(client.metadata.ready).toBe(true))
})

describe('the metadata follower', () => {
  test('receives changes and notifies its listeners', async () => {
    let changes = 0
    const stop = client.metadata.onChange(() => changes++)
    createTopic('orders')
    await eventually(() => expect(client.metadata.state.topic('orders')).toBeDefined())
    expect(changes).toBe(1)
    stop()
    createTopic('more')
    await eventually(() => expect(client.metadata.state.topic('more')).toBeDefined())
    expect(changes).toBe(1)
  })

  test('starts from a snapshot when the broker no longer has the commands', async () => {
    createTopic('orders', 2)
    cluster.metadata.truncatedIndex = cluster.metadata.version
    const late = connect()
    try {
      await eventually(() => expect(late.metadata.ready).toBe(true))
      expect(late.metadata.state.partitionsOf('orders')).toHaveLength(2)
      createTopic('more')
      await eventually(() => expect(late.metadata.state.topic('more')).toBeDefined())
    } finally {
      await late.close()
    }
  })

  test('becomes ready only after the leader has confirmed its version, and stays ready without a leader', async () => {
    createTopic('orders')
    cluster.metadataLeader = 99
    clock.advanceOnFailure(cluster, [RpcMethod.META_VERSION], TIMEOUT_MS)
    const before = cluster.callsOf(RpcMethod.META_VERSION).length
    const late = connect()
    const changes: unknown[] = []
    late.metadata.onChange((change) => changes.push(change))
    try {
      await eventually(() =>
        expect(cluster.callsOf(RpcMethod.META_VERSION).length).toBeGreaterThan(before + 2),
      )
      expect(late.metadata.ready).toBe(false)
      expect(late.metadata.state.topic('orders')).toBeUndefined()
      expect(client.metadata.ready).toBe(true)
      cluster.metadataLeader = 2
      await eventually(() => expect(late.metadata.ready).toBe(true))
      expect(late.metadata.state.topic('orders')).toBeDefined()
      expect(changes).toEqual([undefined])
    } finally {
      await late.close()
    }
  })

  test('switches to another broker when its source dies', async () => {
    await cluster.broker(1).stop()
    await cluster.broker(2).stop()
    createTopic('orders')
    await eventually(() => expect(client.metadata.state.topic('orders')).toBeDefined())
  })

  test('a refresh includes everything committed before it, even entries that are not commands', async () => {
    createTopic('orders')
    cluster.metadata.skip()
    const version = cluster.metadata.version
    await client.metadata.refresh()
    expect(client.metadata.version).toBeGreaterThanOrEqual(version)
    expect(client.metadata.state.topic('orders')).toBeDefined()
  })

  test('concurrent refreshes share one request, but never one that started before them', async () => {
    const before = cluster.callsOf(RpcMethod.META_VERSION).length
    await Promise.all(Array.from({ length: 50 }, () => client.metadata.refresh()))
    expect(cluster.callsOf(RpcMethod.META_VERSION).length - before).toBeLessThanOrEqual(2)
  })

  test('a proposal follows the leader hint, and is visible locally when it resolves', async () => {
    cluster.metadataLeader = 3
    const result = await client.metadata.propose(
      { kind: 'register-producer', at: 1, topic: 'orders' },
      { timeoutMs: TIMEOUT_MS },
    )
    expect(result).toMatchObject({ producerId: 1, topicCreated: true })
    expect(client.metadata.state.producer(1)?.topic).toBe('orders')
  })

  test('a rejected command throws its code and field', async () => {
    createTopic('orders')
    const proposed = client.metadata.propose(
      { kind: 'create-topic', at: 1, topic: 'orders', partitions: 1 },
      { timeoutMs: TIMEOUT_MS },
    )
    await expect(proposed).rejects.toMatchObject({ code: 'TOPIC_EXISTS', field: 'topic_name', outcome: 'no' })
  })

  test('a proposal whose response is lost is retried only if it is retriable', async () => {
    cluster.script = async (call, next) => {
      const response = await next()
      if (call.method !== RpcMethod.META_PROPOSE) return response
      cluster.script = (_call, now) => now()
      await cluster.broker(call.brokerId).stop()
      return response
    }
    const proposed = client.metadata.propose(
      { kind: 'register-producer', at: 1, topic: 'orders' },
      { timeoutMs: TIMEOUT_MS },
    )
    await expect(proposed).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' })
    expect(cluster.metadata.state.producer(2)).toBeUndefined()
  })

  test('without a leader a proposal ends with NO_QUORUM, and certainly nothing changed', async () => {
    cluster.metadataLeader = 99
    clock.advanceOnFailure(cluster, [RpcMethod.META_PROPOSE], TIMEOUT_MS / 3)
    const proposed = client.metadata.propose(
      { kind: 'register-producer', at: 1, topic: 'orders' },
      { timeoutMs: TIMEOUT_MS },
    )
    await expect(proposed).rejects.toMatchObject({ code: 'NO_QUORUM', outcome: 'no', retriable: true })
  })
})

describe('the partition client', () => {
  test('follows a leader that moves', async () => {
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    expect(
      await client.partitions.produce(raftGroupId, batch(0, 'a'), { timeoutMs: TIMEOUT_MS }),
    ).toMatchObject({
      baseOffset: 0,
    })
    const next = (cluster.leaderOf(raftGroupId) % 3) + 1
    cluster.moveLeader(raftGroupId, next)
    expect(
      await client.partitions.produce(raftGroupId, batch(1, 'b'), { timeoutMs: TIMEOUT_MS }),
    ).toMatchObject({
      baseOffset: 1,
    })
    const before = cluster.callsOf(RpcMethod.PRODUCE).length
    await client.partitions.produce(raftGroupId, batch(2, 'c'), { timeoutMs: TIMEOUT_MS })
    expect(cluster.callsOf(RpcMethod.PRODUCE).slice(before)).toMatchObject([{ brokerId: next }])
  })

  test("routes by the current metadata after it has looked up a partition's members", async () => {
    createTopic('orders')
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    expect(client.partitions.likelyLeader(raftGroupId)).toBeUndefined()
    await client.metadata.refresh()
    expect(client.partitions.likelyLeader(raftGroupId)).toBe(cluster.leaderOf(raftGroupId))
  })

  test('abandons a hung leader as soon as another member knows its successor', async () => {
    await client.close()
    client = connect(systemClock)
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    const still = cluster.leaderOf(raftGroupId)
    cluster.script = (call, next) => {
      if (call.brokerId !== still || call.method !== RpcMethod.PRODUCE) return next()
      cluster.moveLeader(raftGroupId, (still % 3) + 1)
      return new Promise(() => undefined)
    }
    // The timeout is shorter than that of one attempt, so waiting for the hung leader would use all of it.
    const response = await client.partitions.produce(raftGroupId, batch(0, 'a'), { timeoutMs: 2900 })
    expect(response).toMatchObject({ baseOffset: 0 })
  })

  test('does not resend a request to a slow leader', async () => {
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    cluster.script = async (call, next) => {
      if (call.method === RpcMethod.PRODUCE)
        await eventually(() => expect(cluster.callsOf(RpcMethod.LEADERS).length).toBeGreaterThan(0))
      return next()
    }
    await client.partitions.produce(raftGroupId, batch(0, 'a'), { timeoutMs: TIMEOUT_MS })
    expect(cluster.callsOf(RpcMethod.PRODUCE)).toHaveLength(1)
    const leader = cluster.leaderOf(raftGroupId)
    expect(cluster.callsOf(RpcMethod.LEADERS).map(({ brokerId }) => brokerId)).not.toContain(leader)
  })

  describe('without a retry budget', () => {
    let raftGroupId: GroupId

    beforeEach(async () => {
      createTopic('orders')
      await client.metadata.refresh()
      raftGroupId = toGroupId(cluster.groupOf('orders'))
      jest.spyOn(client.retries, 'take').mockReturnValue(false)
      jest.spyOn(client.retries, 'slowDelayMs').mockReturnValue(10 * TIMEOUT_MS)
    })

    test('a request waits until a member reports a leader, and is sent there', async () => {
      const first = cluster.leaderOf(raftGroupId)
      const successor = ((first + 1) % 3) + 1
      await eventually(() => expect(client.countReachable()).toBe(3))
      cluster.moveLeader(raftGroupId, 0)
      const produced = client.partitions.produce(raftGroupId, batch(0, 'a'), { timeoutMs: TIMEOUT_MS })
      await eventually(() => expect(cluster.callsOf(RpcMethod.LEADERS).length).toBeGreaterThan(3))
      cluster.moveLeader(raftGroupId, successor)
      await produced
      expect(cluster.callsOf(RpcMethod.PRODUCE).map(({ brokerId }) => brokerId)).toEqual([first, successor])
    })

    test('a request is retried before its deadline, even if no member reports a leader', async () => {
      cluster.script = (call, next) => {
        if (call.method === RpcMethod.LEADERS) throw new BrokerError('OVERLOADED', 'later')
        if (call.method === RpcMethod.PRODUCE && cluster.callsOf(call.method).length === 1)
          throw new BrokerError('STORAGE_FAILED', 'the database is down')
        return next()
      }
      const response = await client.partitions.produce(raftGroupId, batch(0, 'a'), { timeoutMs: 1000 })
      expect(response).toMatchObject({ baseOffset: 0 })
    })

    test('an abort ends the wait', async () => {
      cluster.moveLeader(raftGroupId, 0)
      const stop = new AbortController()
      const asked = client.partitions.offsets(raftGroupId, 0, { timeoutMs: TIMEOUT_MS, signal: stop.signal })
      await eventually(() => expect(cluster.callsOf(RpcMethod.LEADERS)).not.toHaveLength(0))
      stop.abort(new Error('stopped'))
      await expect(asked).rejects.toThrow('stopped')
    })
  })

  test('a batch is stored once and acknowledged if its leader dies before responding', async () => {
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    cluster.script = async (call, next) => {
      const response = await next()
      if (call.method !== RpcMethod.PRODUCE) return response
      cluster.script = (_call, now) => now()
      cluster.moveLeader(raftGroupId, (call.brokerId % 3) + 1)
      await cluster.broker(call.brokerId).stop()
      return response
    }
    const response = await client.partitions.produce(raftGroupId, batch(0, 'a', 'b'), {
      timeoutMs: TIMEOUT_MS,
    })
    expect(response).toEqual({ baseOffset: 0, endOffset: 2, duplicate: true, durability: 'quorum' })
    expect(cluster.partition('orders').end).toBe(2)
  })

  test('a produce that may have been stored ends with TIMEOUT and outcome unknown', async () => {
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    cluster.script = async (call, next) => {
      if (call.method !== RpcMethod.PRODUCE) return next()
      await next()
      cluster.moveLeader(raftGroupId, 99)
      throw new BrokerError('NOT_LEADER', 'leadership was lost meanwhile', { outcome: 'unknown' })
    }
    clock.advanceOnFailure(cluster, [RpcMethod.PRODUCE], TIMEOUT_MS / 3)
    const produced = client.partitions.produce(raftGroupId, batch(0, 'a'), { timeoutMs: TIMEOUT_MS })
    await expect(produced).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' })
  })

  test('without a leader a produce ends with NO_QUORUM, and certainly nothing is stored', async () => {
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    cluster.moveLeader(raftGroupId, 99)
    clock.advanceOnFailure(cluster, [RpcMethod.PRODUCE], TIMEOUT_MS / 3)
    const produced = client.partitions.produce(raftGroupId, batch(0, 'a'), { timeoutMs: TIMEOUT_MS })
    await expect(produced).rejects.toMatchObject({ code: 'NO_QUORUM', outcome: 'no', component: 'broker' })
    expect(cluster.partition('orders').end).toBe(0)
  })

  test('a produce that certainly failed is not retried too late to get a response', async () => {
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    cluster.moveLeader(raftGroupId, 99)
    cluster.script = async (call, next) => {
      if (call.method === RpcMethod.PRODUCE) await delay(50)
      return next()
    }
    clock.advanceOnFailure(cluster, [RpcMethod.PRODUCE], TIMEOUT_MS / 2 - 1)
    const produced = client.partitions.produce(raftGroupId, batch(0, 'a'), { timeoutMs: TIMEOUT_MS })
    await expect(produced).rejects.toMatchObject({ code: 'NO_QUORUM', outcome: 'no' })
    expect(cluster.callsOf(RpcMethod.PRODUCE)).toHaveLength(2)
  })

  test('an abandoned fetch is not retried, and reports whether it may have delivered messages', async () => {
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    const wish: FetchRequest = {
      consumerId: 1,
      requestId: 'ab'.repeat(16),
      attempt: 1,
      messagesMax: 1,
      bytesMax: 1000,
      autoAck: true,
      lookupOnly: false,
      skipDeleted: true,
    }
    for (const outcome of ['no', 'unknown'] as const) {
      let wanted = true
      const before = cluster.callsOf(RpcMethod.FETCH).length
      cluster.script = (call, next) => {
        if (call.method !== RpcMethod.FETCH) return next()
        wanted = false
        throw new BrokerError('NOT_LEADER', 'leadership was lost', { outcome })
      }
      const isWanted = (): Promise<boolean> => Promise.resolve(wanted)
      const fetched = client.partitions.fetch(raftGroupId, wish, { timeoutMs: TIMEOUT_MS, isWanted })
      await expect(fetched).rejects.toMatchObject({ code: 'MANAGER_UNAVAILABLE', outcome })
      expect(cluster.callsOf(RpcMethod.FETCH)).toHaveLength(before + 1)
    }
  })

  test('a permanent rejection is thrown without a retry', async () => {
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    await client.partitions.produce(raftGroupId, batch(5, 'a'), { timeoutMs: TIMEOUT_MS })
    const stale = client.partitions.produce(raftGroupId, batch(1, 'b'), { timeoutMs: TIMEOUT_MS })
    await expect(stale).rejects.toMatchObject({ code: 'STALE_SEQUENCE', outcome: 'no' })
    expect(cluster.callsOf(RpcMethod.PRODUCE)).toHaveLength(2)
  })

  test('retries a broker that does not know a new partition yet', async () => {
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    let rejections = 0
    cluster.script = (call, next) => {
      if (call.method !== RpcMethod.PRODUCE || rejections++ >= 3) return next()
      throw new BrokerError('PARTITION_NOT_FOUND', 'no such group here', { outcome: 'no' })
    }
    const response = await client.partitions.produce(raftGroupId, batch(0, 'a'), { timeoutMs: TIMEOUT_MS })
    expect(response).toMatchObject({ baseOffset: 0 })
  })

  test('a long poll returns when a message arrives', async () => {
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    const { signal } = new AbortController()
    const end = client.partitions.awaitEnd(raftGroupId, 0, { waitMs: 5000, signal })
    await eventually(() => expect(cluster.callsOf(RpcMethod.AWAIT)).not.toHaveLength(0))
    await client.partitions.produce(raftGroupId, batch(0, 'a'), { timeoutMs: TIMEOUT_MS })
    await expect(end).resolves.toBe(1)
  })

  test('closing fails the requests in flight', async () => {
    createTopic('orders')
    await client.metadata.refresh()
    const raftGroupId = toGroupId(cluster.groupOf('orders'))
    cluster.moveLeader(raftGroupId, 99)
    const produced = client.partitions.produce(raftGroupId, batch(0, 'a'), { timeoutMs: TIMEOUT_MS })
    const outcome = produced.catch((error: unknown) => error)
    await eventually(() => expect(cluster.callsOf(RpcMethod.PRODUCE)).not.toHaveLength(0))
    await client.close()
    expect(await outcome).toMatchObject({ code: 'SHUTTING_DOWN' })
  })
})

describe('activity', () => {
  test('is reported in one message, with the latest time of each client', async () => {
    cluster.metadataLeader = 2
    client.activity.seen('producer', 1)
    client.activity.seen('producer', 2)
    client.activity.seen('producer', 1)
    client.activity.seen('consumer', 9)
    await client.activity.report()
    await client.activity.report()
    const at = (kind: 'producer' | 'consumer', id: number): unknown => [
      id,
      client.activity.lastSeen(kind, id),
    ]
    expect(cluster.activity).toEqual([
      {
        now: expect.any(Number),
        producers: [at('producer', 1), at('producer', 2)],
        consumers: [at('consumer', 9)],
        brokers: [],
      },
    ])
  })

  test('is included in the next report after a failure', async () => {
    client.activity.seen('producer', 1)
    cluster.script = (call, next) => {
      if (call.method !== RpcMethod.ACTIVITY) return next()
      throw new BrokerError('OVERLOADED', 'later', { outcome: 'no' })
    }
    await client.activity.report()
    expect(cluster.activity).toEqual([])
    cluster.script = (_call, next) => next()
    await client.activity.report()
    expect(cluster.activity).toMatchObject([{ producers: [[1, expect.any(Number)]] }])
  })
})

describe('requests to a broker outside the cluster', () => {
  test('fail with BROKER_UNREACHABLE if nothing listens', async () => {
    const gone = new ScriptedBroker({ nodeId: 'x', clusterId: () => '', respond: () => new Uint8Array(0) })
    await gone.start()
    await gone.stop()
    const node = client.node({ host: '127.0.0.1', port: gone.port })
    await expect(node.info()).rejects.toMatchObject({ code: 'BROKER_UNREACHABLE', outcome: 'no' })
    await node.close()
  })

  test('fail with UNSUPPORTED_VERSION without a common protocol version', async () => {
    const newer = http.createServer()
    newer.on('upgrade', (_request, socket) => {
      const body = JSON.stringify({
        code: 'UNSUPPORTED_VERSION',
        message: 'version 9.0.0 speaks sluice-rpc/9',
      })
      socket.end(`HTTP/1.1 426 Refused\r\nContent-Length: ${body.length}\r\nConnection: close\r\n\r\n${body}`)
    })
    await new Promise<void>((resolve) => newer.listen(0, '127.0.0.1', resolve))
    const node = client.node({ host: '127.0.0.1', port: (newer.address() as AddressInfo).port })
    await expect(node.info()).rejects.toMatchObject({
      code: 'UNSUPPORTED_VERSION',
      outcome: 'no',
      component: 'broker',
      message: expect.stringContaining('version 9.0.0 speaks sluice-rpc/9'),
    })
    await node.close()
    await new Promise((resolve) => newer.close(resolve))
  })

  test('fail with BROKER_REFUSED if the process is not a broker', async () => {
    const stranger = new ScriptedBroker({
      nodeId: 'x',
      clusterId: () => 'another',
      respond: () => new TextEncoder().encode('{"hello":1}'),
    })
    await stranger.start()
    const node = client.node({ host: '127.0.0.1', port: stranger.port })
    await expect(node.info()).rejects.toMatchObject({ code: 'BROKER_REFUSED', outcome: 'no' })
    await node.close()
    await stranger.stop()
  })
})

test('closing ends the retries of an activity report to an unreachable metadata leader', async () => {
  cluster.script = (call, carryOut) => {
    if (call.method === RpcMethod.ACTIVITY)
      throw new BrokerError('NOT_LEADER', 'no leader', { outcome: 'no' })
    return carryOut()
  }
  client.activity.seen('consumer', 1)
  await eventually(() => expect(cluster.callsOf(RpcMethod.ACTIVITY).length).toBeGreaterThan(0))
  // The test's clock does not advance, so the report never times out.
  await expect(client.close()).resolves.toBeUndefined()
})
