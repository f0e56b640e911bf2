import { isUtf8 } from 'node:buffer'
import { expect, test } from '@jest/globals'
import {
  attachValues,
  CONNECTION,
  decodeClientFrames,
  encodeServerFrames,
  parseProduceRequest,
  type ServerFrame,
  splitBinaryBody,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Random, SeededRandom } from '@sluice/foundation'
import { withPoisonedMemory } from '@sluice/foundation/testing'
import { encodeMessage } from '../src/publish/outgoing-message.js'
import { produceBody, publishedOf } from '../src/publish/produce-body.js'
import {
  decodeBody,
  decodeServerFrames,
  encodeCancel,
  encodeRequest,
} from '../src/requests/connection/frames.js'
import { jsonBody, type RequestBody } from '../src/requests/request.js'

const SEEDS = Array.from({ length: 10 }, (_, seed) => seed)
const ROUNDS = 20
const FRAMES_MAX = 1024
const KEY = 'ab'.repeat(16)
const CHARACTERS = ['a', '7', '\0', '"', '\\', '\n', 'é', '€', '😀', '\ufeff', '\ufffd', '\u2028']

const listOf = <T>(length: number, create: () => T): T[] => Array.from({ length }, create)
const bytesOf = (random: Random, length: number): Buffer =>
  Buffer.from(listOf(length, () => random.below(256)))
const textOf = (random: Random): string =>
  listOf(random.below(8), () => CHARACTERS[random.below(CHARACTERS.length)]).join('')
const valueOf = (random: Random): string | Buffer =>
  random.below(2) === 0 ? textOf(random) : bytesOf(random, random.below(8))

function randomProduceBody(random: Random): RequestBody {
  const batch = listOf(1 + random.below(6), () => {
    const options = random.below(2) === 0 ? {} : { key: valueOf(random), headers: { h: textOf(random) } }
    return encodeMessage(valueOf(random), options, undefined)
  })
  return produceBody('{"producer_id":1,"topic_name":"t"', batch)
}

function produceFrame(body: RequestBody): Buffer {
  return encodeRequest({ id: 1, path: 'producer/produce', isRetry: false, key: KEY, body: body.binary() })
}

/** Parses a binary body as a manager does. */
function parseBinary(body: Buffer): unknown {
  const { json, values } = splitBinaryBody(body)
  const input: unknown = JSON.parse(json.toString())
  attachValues(input, values)
  return input
}

function storedMessagesOf(input: unknown): readonly object[] {
  const { messages } = parseProduceRequest(input)
  return messages.map((message) => ({ ...message, value: Buffer.from(message.value!).toString('hex') }))
}

function randomServerFrame(random: Random): ServerFrame {
  const id = random.below(2 ** 32)
  if (random.below(4) === 0) return { kind: 'use-http', id, isInDoubt: random.below(2) === 0 }
  const body = bytesOf(random, random.below(20))
  return { kind: 'response', id, status: 200 + random.below(400), retryAfterSeconds: random.below(100), body }
}

function consumeBody(values: readonly Buffer[]): Buffer {
  const json = JSON.stringify({ messages: values.map(({ length }) => ({ message: length })) })
  return Buffer.concat([Buffer.from(json), Buffer.of(0), ...values])
}

/** Returns a copy with a few changed bytes, and random bytes of the same length. */
function damaged(random: Random, message: Buffer): readonly Buffer[] {
  const copy = Buffer.from(message)
  for (let count = 1 + random.below(3); count > 0; count--)
    copy[random.below(copy.length)] = random.below(256)
  return [copy, bytesOf(random, message.length)]
}

const truncations = (message: Buffer): readonly Buffer[] =>
  Array.from({ length: message.length - 1 }, (_, index) => message.subarray(0, index + 1))

/** Decodes a client's message as the cluster does, and says how it ended. Any other error is thrown. */
function verdictOn(message: Buffer): 'accepted' | 'rejected' {
  try {
    for (const frame of decodeClientFrames(message, FRAMES_MAX))
      if (frame.kind === 'request') storedMessagesOf(parseBinary(frame.body))
    return 'accepted'
  } catch (error) {
    if (error instanceof BrokerError || (error as Error).name === 'SyntaxError') return 'rejected'
    throw error
  }
}

test.each(SEEDS)('seed %i: the load balancer decodes the frames that the client encodes', (seed) => {
  const random = new SeededRandom(seed)
  const frames = listOf(ROUNDS, () => {
    const id = random.below(2 ** 32)
    if (random.below(4) === 0) return { encoded: encodeCancel(id), expected: { kind: 'cancel', id } }
    const path = CONNECTION.operations[random.below(CONNECTION.operations.length)]!
    const fields = { id, isRetry: random.below(2) === 0, key: bytesOf(random, 16).toString('hex') }
    const body = jsonBody({ text: textOf(random) })
    return {
      encoded: encodeRequest({ ...fields, path: path.slice(1), body: body.binary() }),
      expected: { ...fields, kind: 'request', path, body: Buffer.from(body.json()) },
    }
  })
  const message = Buffer.concat(frames.map(({ encoded }) => encoded))
  expect(decodeClientFrames(message, FRAMES_MAX)).toEqual(frames.map(({ expected }) => expected))
})

test.each(SEEDS)('seed %i: the client decodes the frames that the load balancer encodes', (seed) => {
  const random = new SeededRandom(seed)
  const frames = listOf(ROUNDS, () => randomServerFrame(random))
  const expected = frames.map((frame) => {
    if (frame.kind === 'use-http') return frame
    const { retryAfterSeconds, ...rest } = frame
    return { ...rest, retryAfterMs: retryAfterSeconds * 1000 }
  })
  expect(decodeServerFrames(Buffer.concat(encodeServerFrames(frames)))).toEqual(expected)
})

test('large response bodies are not copied, and keep their places between other frames', () => {
  const bodies = [65_536, 3, 65_535, 70_000, 80_000].map((size, i) => Buffer.alloc(size, i))
  const frames = bodies.map(
    (body, id) => ({ kind: 'response', id, status: 200, retryAfterSeconds: 0, body }) as const,
  )
  const parts = withPoisonedMemory(() =>
    encodeServerFrames([...frames, { kind: 'use-http', id: 9, isInDoubt: false }]),
  )
  expect(bodies.map((body) => parts.includes(body))).toEqual([true, false, false, true, true])
  const decoded = decodeServerFrames(Buffer.concat(parts))!
  expect(decoded.map(({ id }) => id)).toEqual([0, 1, 2, 3, 4, 9])
  expect(
    decoded.map((frame, i) =>
      frame.kind === 'response' ? frame.body.equals(bodies[i]!) && frame.retryAfterMs : frame.isInDoubt,
    ),
  ).toEqual([0, 0, 0, 0, 0, false])
})

test.each(SEEDS)('seed %i: a produce request has the same messages as a binary body and as JSON', (seed) => {
  const random = new SeededRandom(seed)
  for (const body of listOf(ROUNDS, () => randomProduceBody(random))) {
    const binary = produceFrame(body).subarray(27)
    expect(storedMessagesOf(parseBinary(binary))).toEqual(storedMessagesOf(JSON.parse(body.json())))
  }
})

test.each(SEEDS)('seed %i: a consume response yields strings for UTF-8, and bytes otherwise', (seed) => {
  const random = new SeededRandom(seed)
  for (let round = 0; round < ROUNDS; round++) {
    const values = listOf(1 + random.below(3), () => Buffer.from(valueOf(random)))
    const messages = values.map((value) => ({ message: isUtf8(value) ? value.toString() : value }))
    expect(decodeBody(consumeBody(values))).toEqual({ messages })
  }
})

test.each(SEEDS)('seed %i: every truncation of a frame or a body is rejected', (seed) => {
  const random = new SeededRandom(seed)
  const request = produceFrame(randomProduceBody(random))
  expect(verdictOn(request)).toBe('accepted')
  expect(truncations(request).map(verdictOn)).not.toContain('accepted')
  expect(
    truncations(Buffer.concat(encodeServerFrames([randomServerFrame(random)]))).filter(decodeServerFrames),
  ).toEqual([])
  const response = consumeBody(listOf(3, () => bytesOf(random, 1 + random.below(8))))
  const withoutValues = response.indexOf(0)
  expect(truncations(response).filter((body) => body.length > withoutValues && decodeBody(body))).toEqual([])
})

test.each(SEEDS)('seed %i: damaged bytes cause no error other than a rejection', (seed) => {
  const random = new SeededRandom(seed)
  const decodeAll = (): void => {
    for (const bytes of damaged(random, produceFrame(randomProduceBody(random)))) verdictOn(bytes)
    for (const bytes of damaged(random, Buffer.concat(encodeServerFrames([randomServerFrame(random)]))))
      decodeServerFrames(bytes)
    for (const bytes of damaged(random, consumeBody([bytesOf(random, 5)]))) decodeBody(bytes)
  }
  expect(() => listOf(ROUNDS, decodeAll)).not.toThrow()
})

test.each(['[-1,4]', '[1.5,1.5]', '[4]', '[2]', '[1e300]', '[{"message":4}]', '[]', '7'])(
  'the lengths %s are rejected for three bytes of values',
  (lengths) => {
    const body = Buffer.from(`{"messages":${lengths}}\0abc`)
    expect(() => parseBinary(body)).toThrow(BrokerError)
    expect(decodeBody(body)).toBeUndefined()
  },
)

test('no values are allocated for a list that has too many messages', () => {
  const input = { producer_id: 1, topic_name: 't', messages: listOf(10_001, () => 0) }
  attachValues(input, Buffer.alloc(0))
  expect(input.messages[0]).toBe(0)
  expect(() => storedMessagesOf(input)).toThrow('1 to 10000 messages')
})

test('a small request does not keep the large message in memory in which it arrived', () => {
  const frames = [100_000, 0].map((size) => produceFrame(jsonBody({ padding: 'x'.repeat(size) })))
  const message = Buffer.concat(frames)
  const isView = decodeClientFrames(message, FRAMES_MAX).map(
    (frame) => frame.kind === 'request' && frame.body.buffer === message.buffer,
  )
  expect(isView).toEqual([true, false])
})

test('runs of offsets are expanded, and must cover exactly the messages of the request', () => {
  const run = { partition: 't.1', offset: 5, timestamp: 1, count: 2 }
  const response = { messages: [run, { ...run, offset: 0, count: 1, duplicate: true }] }
  const expand = (length: number) =>
    publishedOf(
      response,
      Array.from({ length }, () => encodeMessage('', {}, undefined)),
      't',
    )
  expect(expand(3)).toMatchObject([{ offset: 5 }, { offset: 6 }, { offset: 0, duplicate: true }])
  expect([expand(2), expand(4)]).toEqual([undefined, undefined])
})
