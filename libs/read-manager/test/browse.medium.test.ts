import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { publish, type Running, runReadManager } from './running-read-manager.js'

let running: Running

beforeEach(async () => {
  running = await runReadManager()
  await running.createTopic('A', 2)
})
afterEach(() => running.stop())

interface Looked {
  readonly texts: readonly unknown[]
  readonly partitions: readonly Record<string, unknown>[]
}

async function look(query = '', topic = 'A'): Promise<Looked> {
  const { status, body } = await running.request('GET', `/topics/${topic}/messages?${query}`)
  expect({ status, body }).toMatchObject({ status: 200 })
  return {
    texts: (body['messages'] as { message: string }[]).map(({ message }) => message),
    partitions: body['partitions'] as Looked['partitions'],
  }
}

/** Messages with timestamps one second apart, starting at `from`. */
const timed = (from: number, texts: readonly string[], key: string | null = null) =>
  texts.map((text, i) => ({
    timestamp: from + i * 1000,
    value: Buffer.from(text),
    key: key === null ? null : Buffer.from(key),
  }))

test('the newest messages of all partitions are returned in timestamp order, and earlier pages can be requested', async () => {
  await publish(running.cluster, { topic: 'A', partition: 1 }, timed(1000, ['a', 'c', 'e']))
  await publish(running.cluster, { topic: 'A', partition: 2 }, timed(1500, ['b', 'd', 'f']))
  expect((await look()).texts).toEqual(['a', 'b', 'c', 'd', 'e', 'f'])
  const { texts, partitions } = await look('max_messages=3')
  expect(texts).toEqual(['d', 'e', 'f'])
  expect(partitions).toEqual([
    { partition: 'A.1', start: 0, from: 2, to: 3, end: 3 },
    { partition: 'A.2', start: 0, from: 1, to: 3, end: 3 },
  ])
  expect((await look('partition=A.1&before=2')).texts).toEqual(['a', 'c'])
  expect((await look('partition=1&before=2&max_messages=1')).texts).toEqual(['c'])
  expect((await look('partition=2&before=0')).texts).toEqual([])
})

test('messages from an offset or a time on, page by page', async () => {
  await publish(running.cluster, { topic: 'A', partition: 1 }, timed(1000, ['a', 'c', 'e']))
  await publish(running.cluster, { topic: 'A', partition: 2 }, timed(1500, ['b', 'd', 'f']))
  expect((await look('partition=1&offset=1')).texts).toEqual(['c', 'e'])
  const page = await look('time=1970-01-01T00:00:01.200Z&max_messages=2')
  expect(page.texts).toEqual(['b', 'c'])
  expect(page.partitions.map(({ to }) => to)).toEqual([2, 1])
  expect((await look('partition=1&offset=2')).texts).toEqual(['e'])
  expect((await look('partition=1&offset=3')).texts).toEqual([])
})

test('a message whose producer had a wrong clock stays in offset order', async () => {
  await publish(running.cluster, { topic: 'A', partition: 1 }, [
    ...timed(5000, ['late clock']),
    ...timed(2000, ['second']),
  ])
  await publish(running.cluster, { topic: 'A', partition: 2 }, timed(3000, ['other']))
  expect((await look('time=0')).texts).toEqual(['other', 'late clock', 'second'])
  expect((await look('time=0&max_messages=2')).texts).toEqual(['other', 'late clock'])
  expect((await look('max_messages=2')).texts).toEqual(['second', 'other'])
})

test('messages of a key are found among many, from either end', async () => {
  const noise = Array.from({ length: 2500 }, (_, i) => ({ timestamp: 5000 + i, value: Buffer.from(`n${i}`) }))
  await publish(running.cluster, { topic: 'A', partition: 1 }, timed(1000, ['old', 'older'], 'k'))
  await publish(running.cluster, { topic: 'A', partition: 1 }, noise)
  await publish(running.cluster, { topic: 'A', partition: 1 }, timed(9000, ['new'], 'k'))
  expect((await look('key=k')).texts).toEqual(['old', 'older', 'new'])
  expect((await look('key=k&max_messages=1')).texts).toEqual(['new'])
  expect((await look('key_base64=aw==&partition=1&offset=1')).texts).toEqual(['older', 'new'])
  const none = await look('key=nobody')
  expect(none.texts).toEqual([])
  expect(none.partitions[0]).toEqual({ partition: 'A.1', start: 0, from: 0, to: 2503, end: 2503 })
})

test('a search in values reports the scanned range, and continues from it in every partition', async () => {
  const noise = Array.from({ length: 2500 }, (_, i) => ({ timestamp: 5000 + i, value: Buffer.from(`n${i}`) }))
  await publish(running.cluster, { topic: 'A', partition: 1 }, timed(1000, ['thé vert', 'THÉ'], 'k'))
  await publish(running.cluster, { topic: 'A', partition: 1 }, noise)
  await publish(running.cluster, { topic: 'A', partition: 2 }, timed(2000, ['un thé', 'café', 'deux thés']))
  const contains = `contains=${encodeURIComponent('thé')}`
  expect((await look(contains)).texts).toEqual(['thé vert', 'un thé', 'deux thés'])
  expect((await look(`${contains}&key=k`)).texts).toEqual(['thé vert'])
  const newest = await look(`${contains}&max_messages=1`)
  expect(newest).toMatchObject({ texts: ['deux thés'], partitions: [{ from: 1 }, { from: 2 }] })
  expect((await look(`${contains}&before_offsets=1:1,2:2`)).texts).toEqual(['thé vert', 'un thé'])
  expect((await look('offsets=1:2501,2:2')).texts).toEqual(['deux thés', 'n2499'])
  expect((await look('offsets=2:3')).partitions).toEqual([
    { partition: 'A.2', start: 0, from: 3, to: 3, end: 3 },
  ])
})

test('large messages are returned up to the response size limit', async () => {
  const large = Array.from({ length: 20 }, (_, i) => ({
    timestamp: 1000 + i,
    value: Buffer.alloc(600_000, 97 + i),
  }))
  for (const message of large) await publish(running.cluster, { topic: 'A', partition: 1 }, [message])
  const firstLetters = ({ texts }: Looked): string => texts.map((text) => String(text)[0]).join('')
  const newest = await look('partition=1')
  expect(firstLetters(newest)).toBe('abcdefghijklmnopqrst'.slice(-newest.texts.length))
  expect(newest.texts.length).toBeGreaterThan(10)
  expect(newest.texts.length).toBeLessThan(20)
  const { from } = newest.partitions[0]!
  const rest = await look(`partition=1&before=${String(from)}`)
  expect(firstLetters(rest) + firstLetters(newest)).toBe('abcdefghijklmnopqrst')
})

test('partitions are listed with their leaders and offsets, even if one is unavailable', async () => {
  await publish(running.cluster, { topic: 'A', partition: 2 }, ['x', 'y'])
  const { body } = await running.request('GET', '/topics/A/partitions')
  expect(body['partitions']).toMatchObject([
    { partition: 'A.1', start: 0, end: 0 },
    { partition: 'A.2', start: 0, end: 2, leader: expect.any(Number) },
  ])
})

test('invalid queries are rejected, with the field at fault', async () => {
  const rejections: readonly (readonly [string, string, string | undefined])[] = [
    ['/topics/none/messages', 'TOPIC_NOT_FOUND', 'topic'],
    ['/topics/none/partitions', 'TOPIC_NOT_FOUND', 'topic'],
    ['/topics/A/messages?partition=9', 'PARTITION_NOT_FOUND', 'partition'],
    ['/topics/A/messages?offset=1', 'INVALID_REQUEST', 'partition'],
    ['/topics/A/messages?partition=1&offset=1&before=2', 'INVALID_REQUEST', 'before'],
    ['/topics/A/messages?partition=1&offset=1', 'OFFSET_OUT_OF_RANGE', 'offset'],
    ['/topics/A/messages?max_messages=0', 'INVALID_REQUEST', 'max_messages'],
    ['/topics/A/messages?time=soon', 'INVALID_REQUEST', 'time'],
    ['/topics/A/messages?key=a&key_base64=aw==', 'INVALID_REQUEST', 'key_base64'],
    ['/topics/A/messages?contains=', 'INVALID_REQUEST', 'contains'],
    ['/topics/A/messages?offsets=1', 'INVALID_REQUEST', 'offsets'],
    ['/topics/A/messages?offsets=1:0,1:0', 'INVALID_REQUEST', 'offsets'],
    ['/topics/A/messages?offsets=1:0&before_offsets=1:0', 'INVALID_REQUEST', 'before_offsets'],
    ['/topics/A/messages?before_offsets=1:0&partition=1', 'INVALID_REQUEST', 'partition'],
    ['/topics/A/messages?offsets=9:0', 'PARTITION_NOT_FOUND', 'partition'],
    ['/topics/A/messages?colour=1', 'INVALID_REQUEST', 'colour'],
  ]
  for (const [path, code, field] of rejections)
    expect((await running.request('GET', path)).body).toMatchObject({ code, field })
})
