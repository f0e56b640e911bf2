import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { type Message, Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { eventually } from '@sluice/foundation/testing'
import { CLI } from '../../src/harness/cli-program.js'
import { sluice as command } from '../../src/harness/command.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'

let cluster: LocalCluster
let sluice: Sluice
let url: string

beforeAll(async () => {
  const env = { SLUICE_CLUSTER_REGISTRATIONS_MAX: '40', BROKER_RETENTION_CHECK_MS: '200' }
  cluster = await LocalCluster.start({ single: true, brokers: 1, env })
  url = `http://127.0.0.1:${cluster.port}`
  sluice = new Sluice(url)
  await cluster.api.must('PATCH', '/settings', { dead_after_ms: { producer: 1000, consumer: 1000 } })
}, 120_000)
afterAll(async () => {
  await sluice.close()
  await cluster.destroy()
})

const soon = (check: () => unknown): Promise<unknown> => eventually(check, 60_000)
const numbers = (count: number, from = 0): string[] =>
  Array.from({ length: count }, (_, n) => String(from + n))
const publish = (topic: string, texts: readonly string[]) =>
  Promise.all(texts.map((text) => sluice.publish(topic, text, { key: text })))
const client = async (...args: string[]): Promise<unknown> =>
  JSON.parse((await command(['client', ...args, '--json', '--url', url], cluster.dataDirectory)).output)

async function clientsOf(topic: string, query = '') {
  const page = await cluster.api.must('GET', `/health-checks?topic=${topic}${query}`)
  return (page as ResponseOf<'listHealthChecks'>).health_checks
}

/** Has the same effect as an expiry, without the wait. */
async function deregisterAll(topic: string): Promise<void> {
  await soon(async () => expect(await clientsOf(topic)).toHaveLength(2))
  for (const { type, id } of await clientsOf(topic))
    await cluster.api.must('POST', `/${type}/deregister`, { topic, [`${type}_id`]: id })
}

async function take(messages: AsyncIterator<Message>, count: number): Promise<Message[]> {
  const taken: Message[] = []
  while (taken.length < count) taken.push((await messages.next()).value as Message)
  return taken
}

describe('a subscription whose registration is deleted', () => {
  test('continues in every partition without a gap or a duplicate', async () => {
    await sluice.createTopic('resumed', { partitions: 3 })
    const before = await publish('resumed', numbers(30))
    const messages = sluice.subscribe('resumed', { from: { offset: 2 }, aheadMax: 2 })
    const received = await take(messages, 1)
    await deregisterAll('resumed')
    const after = await publish('resumed', numbers(30, 30))
    received.push(...(await take(messages, 20)))
    await deregisterAll('resumed')
    received.push(...(await take(messages, 33)))
    await messages.return()
    const positions = (list: readonly { partition: string; offset: number }[]) =>
      list
        .toSorted((a, b) => a.partition.localeCompare(b.partition))
        .map(({ partition, offset }) => [partition, offset])
    expect(positions(received)).toEqual(positions([...before, ...after].filter(({ offset }) => offset >= 2)))
    await soon(async () => expect(await clientsOf('resumed')).toEqual([]))
  })

  test('reports the messages that retention has deleted since', async () => {
    await publish('trimmed', numbers(50))
    let skippedCount = 0
    const messages = sluice.subscribe('trimmed', {
      aheadMax: 1,
      onSkipped: (_, count) => void (skippedCount += count),
    })
    const received = await take(messages, 1)
    await deregisterAll('trimmed')
    await publish('trimmed', ['last'])
    await cluster.api.must('PATCH', '/topics/trimmed', { retention_messages: 1 })
    await soon(async () => expect(await sluice.listOffsets('trimmed')).toMatchObject([{ start: 50 }]))
    for await (const message of messages)
      if (message.offset === 50) break
      else received.push(message)
    expect(skippedCount).toBe(50 - received.length)
  })

  test('fails instead of skipping messages of a recreated topic', async () => {
    await publish('recreated', numbers(50))
    const messages = sluice.subscribe('recreated', { aheadMax: 1 })
    await take(messages, 1)
    await sluice.request('DELETE', '/topics/recreated')
    await sluice.createTopic('recreated')
    await publish('recreated', numbers(50))
    await expect(take(messages, 10)).rejects.toMatchObject({ code: expect.stringMatching(/_NOT_FOUND$/) })
  })
})

test('implicit registrations expire, and their programs continue', async () => {
  const topic = 'expiring'
  expect(await client('expiry', '--ephemeral', '3s')).toEqual({
    expire_after_ms: { ephemeral: 3000, producer: null, consumer: null },
  })
  const held = await sluice.createProducer(topic)
  await sluice.publish(topic, 'old', { id: 'once' })
  const slow = sluice.subscribe(topic, { aheadMax: 1 })
  await take(slow, 1)
  const producer = spawn(process.execPath, [CLI, 'produce', topic, '--url', url])
  const reader = spawn(process.execPath, [CLI, 'consume', topic, '--url', url])
  let output = ''
  reader.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()))
  try {
    producer.stdin.write('before\n')
    await soon(() => expect(output).toBe('old\nbefore\n'))
    reader.kill('SIGSTOP')
    await sluice.publish(topic, 'during')
    await soon(async () =>
      expect(await clientsOf(topic)).toMatchObject([
        { id: held, status: 'dead' },
        { type: 'consumer', ephemeral: true },
      ]),
    )
    expect(await sluice.publish(topic, 'old', { id: 'once' })).toMatchObject({ offset: 0, duplicate: true })
    producer.stdin.end('after\n')
    expect(await once(producer, 'exit')).toEqual([0, null])
    const texts = numbers(5000)
    await publish(topic, texts)
    reader.kill('SIGCONT')
    await soon(() => expect(output).toBe(['old', 'before', 'during', 'after', ...texts, ''].join('\n')))
  } finally {
    producer.kill('SIGKILL')
    reader.kill('SIGKILL')
    await slow.return()
    await sluice.request('DELETE', `/topics/${topic}`)
  }
})

test('at the registration limit, the library and groups work, and pruning makes room', async () => {
  const { api } = cluster
  const topic = 'full'
  const group = { topic, group: 'billing', ack: 'auto' }
  await api.registerProducer('bystander')
  await api.registerProducer(topic)
  await api.must('POST', '/consumer/register', group)
  const responses = await Promise.all(numbers(40).map(() => api.post('/consumer/register', { topic })))
  const consumers = responses.filter(({ status }) => status === 200).length
  expect(await api.post('/producer/register', { topic })).toMatchObject({
    status: 409,
    body: { code: 'REGISTRATION_LIMIT' },
  })
  await api.must('POST', '/consumer/register', group)
  await sluice.publish('bystander', 'one')
  await soon(async () =>
    expect(await clientsOf(topic, '&status=dead&inactive_ms=3000')).toHaveLength(consumers + 2),
  )
  const count = async (fields: object) =>
    (await api.must('POST', '/clients/delete', { type: 'consumer', topic, ...fields }))['count']
  expect([await count({ inactive_ms: 3_600_000 }), await count({ dry_run: true })]).toEqual([0, consumers])
  await expect(count({ topic: 'misspelt' })).rejects.toThrow('TOPIC_NOT_FOUND')
  expect(await client('prune', '--topic', topic)).toEqual({ producers: 1, consumers, dry_run: false })
  expect(await client('list', '--topic', topic)).toMatchObject({ clients: [{ topic, group: group.group }] })
  expect(await count({ include_groups: true })).toBe(1)
  expect((await clientsOf('bystander')).filter(({ ephemeral }) => !ephemeral)).toHaveLength(1)
  await api.registerProducer(topic)
})
