import { afterEach, describe, expect, test } from '@jest/globals'
import { TestCluster } from '@sluice/broker/testing'
import { RpcMethod } from '@sluice/contracts'
import { Closers } from '@sluice/foundation'
import { type ClusterSettings, type MetadataCommand, RUNNING_LEVELS } from '@sluice/metadata'
import { publish, type Running, runReadManager } from './running-read-manager.js'

let closers: Closers
afterEach(() => closers.closeAll())

async function start(settings: Partial<ClusterSettings> = {}): Promise<Running> {
  closers = new Closers()
  const cluster = await TestCluster.start(3, settings)
  closers.add('cluster', () => cluster.close())
  const running = await runReadManager({}, cluster)
  closers.add('read manager', () => running.stop())
  return running
}

/** Commits a command just before the read manager's next one. */
function interpose({ cluster }: Running, command: MetadataCommand): void {
  cluster.script = ({ method }, next) => {
    if (method === RpcMethod.META_PROPOSE) cluster.metadata.propose(command)
    return next()
  }
}

test('a change in several topics that fails half way says where it took effect', async () => {
  const running = await start()
  const ids = []
  for (const topic of ['A', 'B', 'C']) {
    await running.createTopic(topic)
    ids.push(await running.register(topic, { group: 'workers', ack: 'each', deliveries_max: 3 }))
  }
  interpose(running, { kind: 'deregister', at: 1, actor: 'consumer', id: ids[1]!, topic: 'B' })
  expect((await running.request('PATCH', '/groups/workers', { deliveries_max: 9 })).body).toMatchObject({
    code: 'CONSUMER_NOT_FOUND',
    message: expect.stringContaining('was changed in A, and is unchanged in C. The change failed in B'),
  })
  expect(ids.map((id) => running.cluster.metadata.state.consumer(id)?.leases?.deliveriesMax)).toEqual([
    9,
    undefined,
    3,
  ])
})

test('a resume keeps a replacement that begins during the request', async () => {
  const running = await start()
  await running.createTopic('A')
  const id = await running.register('A', { group: 'workers', ack: 'each' })
  const body = { consumer_id: id, topic: 'A' }
  await running.request('POST', '/consumer/pause', body)
  const { state } = running.cluster.metadata
  const leases = state.consumer(id)!.leases!
  interpose(running, {
    kind: 'register-consumer',
    at: 1,
    topic: 'A',
    start: 'group',
    ack: 'each',
    leases,
    predecessorId: id,
  })
  const response = await running.request('POST', '/consumer/resume', { ...body, keep_replacement: true })
  expect(response.body).toMatchObject({ paused: true, replaced_by: [] })
  expect(state.consumer(id)!.isPaused).toBe(true)
})

describe('a seek in a partition whose removal is pending', () => {
  async function closing() {
    // Only this level removes a partition that has messages.
    const running = await start({ featureLevel: RUNNING_LEVELS.min })
    const { metadata } = running.cluster
    await running.createTopic('A')
    metadata.propose({ kind: 'add-partition', at: 1, topic: 'A' })
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['m'])
    const id = await running.register('A', { start: 'latest' })
    metadata.propose({ kind: 'close-partition', at: 1, topic: 'A' })
    const { groupId } = metadata.state.partition('A', 2)!
    const removal = { kind: 'remove-partition', at: 1, groupId, reason: 'read', newestConsumer: id } as const
    const seek = () =>
      running.request('POST', '/consumer/seek', { consumer_id: id, topic: 'A', to: 'earliest' })
    return { running, id, removal, seek }
  }

  test('prevents the removal', async () => {
    const { running, id, removal, seek } = await closing()
    expect((await seek()).status).toBe(200)
    expect(running.cluster.metadata.propose(removal).result).toHaveProperty('error')
    expect((await running.consume(id, 'A')).body['message']).toBe('m')
  })

  test('fails if the removal comes first', async () => {
    const { running, removal, seek } = await closing()
    interpose(running, removal)
    expect((await seek()).body).toMatchObject({ code: 'PARTITION_NOT_FOUND' })
  })
})
