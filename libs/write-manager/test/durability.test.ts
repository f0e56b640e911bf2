import { afterEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { PRODUCE_TIMEOUT_MS, type Running, runWriteManager } from './running-write-manager.js'

let running: Running

afterEach(() => running.stop())

async function produceTo(topic: string): Promise<(more: object, id?: number) => Promise<Reply>> {
  const producer = await running.register(topic)
  return (more, id) =>
    running.request(
      'POST',
      '/producer/produce',
      { producer_id: producer, topic_name: topic, message: 'm', ...more },
      id === undefined
        ? {}
        : { 'x-request-id': id.toString(16).padStart(32, '0'), 'x-sluice-id-origin': 'client' },
    )
}

type Reply = Awaited<ReturnType<Running['request']>>

test("every response reports its durability: the request's, else the topic's, else quorum", async () => {
  running = await runWriteManager()
  await running.request('POST', '/topics', { name: 'A' })
  const produce = await produceTo('A')
  const several = { message: undefined, messages: ['a', 'b'] }
  expect((await produce({})).body).toMatchObject({ durability: 'quorum' })
  expect((await produce({ acks: 'leader' })).body).toMatchObject({ durability: 'leader', offset: 1 })
  expect((await produce({ ...several, acks: 'leader' })).body).toMatchObject({
    count: 2,
    durability: 'leader',
  })
  expect((await running.request('PATCH', '/topics/A', { acks: 'leader' })).body).toMatchObject({
    acks: 'leader',
  })
  expect((await produce({})).body).toMatchObject({ durability: 'leader' })
  expect((await produce({ ...several, acks: 'quorum' })).body).toMatchObject({ durability: 'quorum' })
  expect((await running.request('PATCH', '/topics/A', { acks: null })).body).not.toHaveProperty('acks')
  expect((await produce({})).body).toMatchObject({ durability: 'quorum' })
  for (const acks of ['all', 1, true])
    expect(await produce({ acks })).toMatchObject({
      status: 400,
      body: { code: 'INVALID_REQUEST', field: 'acks' },
    })
})

test('a retry waits for the quorum, and reports it', async () => {
  running = await runWriteManager()
  const produce = await produceTo('A')
  expect((await produce({ acks: 'leader' }, 1)).body).toMatchObject({ offset: 0, durability: 'leader' })
  expect((await produce({ acks: 'leader' }, 1)).body).toMatchObject({
    offset: 0,
    duplicate: true,
    durability: 'quorum',
  })
  expect(running.cluster.partition('A').end).toBe(1)
})

test('a partly failed request does not report leader-only messages as certainly stored', async () => {
  running = await runWriteManager()
  await running.request('POST', '/topics', { name: 'A', partitions: 2 })
  const produce = await produceTo('A')
  running.cluster.moveLeader(running.cluster.groupOf('A', 2), 99)
  const messages = [1, 2].map((partition) => ({ message: 'm', partition }))
  const producing = produce({ message: undefined, messages, acks: 'leader' })
  await eventually(async () => {
    const { body: metrics } = await running.manager.app.inject('/metrics')
    expect(metrics).toMatch(/^sluice_published_messages_total\S* 1$/m)
  })
  running.clock.advance(PRODUCE_TIMEOUT_MS)
  const { body } = await producing
  expect(body).toMatchObject({ code: expect.stringMatching(/^(NO_QUORUM|TIMEOUT)$/), outcome: 'unknown' })
  expect(body['message']).toContain('0 of 2 messages are certainly stored')
  expect(body['message']).toContain('messages[0] stored in A.1 (on the leader only) from offset 0')
})
