/**
 * Corrupts valid input, and checks that a decoder either succeeds or throws one of its documented errors.
 * The test runs one seed. `SLUICE_TEST_FUZZ_SECONDS=600 npm run jest -- kafka-protocol/test/fuzz` runs further seeds
 * for ten minutes.
 */
import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import {
  assignedPartitions,
  decodeResponse,
  decompress,
  DecompressedTooLarge,
  encodeRequest,
  encodeResponse,
  FrameReader,
  ProtocolError,
  subscribedTopics,
} from '../src/index.js'
import { COMPRESSED_ORDERS, ORDERS } from './compressed-samples.js'
import { APIS, arbitraryMessage, decodeAnyRequest, frameOf, versionsOf } from './messages.js'

const DURATION_MS = Number(process.env['SLUICE_TEST_FUZZ_SECONDS'] ?? '0') * 1000
const HANG_TIMEOUT_MS = 180_000
const MUTATIONS_PER_INPUT = 40

/** Byte strings that are extreme as a length, in the fixed-size and in the varint encoding. */
const EXTREMES = [
  '00',
  '01',
  '7f',
  '80',
  'ff',
  'ffff',
  '7fff',
  '7fffffff',
  'ffffffff',
  '80000000',
  'ffffffff0f',
]

const edit = fc.record({
  kind: fc.constantFrom('overwrite', 'overwrite', 'insert', 'remove', 'truncate'),
  position: fc.oneof(fc.nat(24), fc.nat()),
  bytes: fc.oneof(
    fc.constantFrom(...EXTREMES.map((hex) => Buffer.from(hex, 'hex'))),
    fc.uint8Array({ minLength: 1, maxLength: 4 }),
  ),
})
const mutation = fc.noBias(fc.array(edit, { minLength: 1, maxLength: 3 }))
type Edit = typeof edit extends fc.Arbitrary<infer Value> ? Value : never

interface Target {
  readonly name: string
  readonly input: Uint8Array
  readonly decode: (input: Uint8Array) => unknown
}

test(
  'corrupt input causes only the documented errors',
  async () => {
    const deadline = performance.now() + DURATION_MS
    const counts = { accepted: 0, rejected: 0 }
    let seed = 0
    do {
      seed++
      for (const [index, { name, input, decode }] of (await targets(seed)).entries())
        for (const edits of await fc.sample(mutation, {
          seed: seed * 1000 + index,
          numRuns: MUTATIONS_PER_INPUT,
        })) {
          const corrupt = edits.reduce(applyEdit, input)
          try {
            await decode(corrupt)
            counts.accepted++
          } catch (cause) {
            if (!(cause instanceof ProtocolError || cause instanceof DecompressedTooLarge))
              throw new Error(`Seed ${seed}, ${name}: ${Buffer.from(corrupt).toString('hex')}`, { cause })
            counts.rejected++
          }
        }
    } while (performance.now() < deadline)

    if (DURATION_MS > 0) process.stdout.write(`${JSON.stringify({ seeds: seed, ...counts })}\n`)
    expect(counts.accepted).toBeGreaterThan(1000)
    expect(counts.rejected).toBeGreaterThan(1000)
  },
  DURATION_MS + HANG_TIMEOUT_MS,
)

async function targets(seed: number): Promise<Target[]> {
  const sample = async <Value>(arbitrary: fc.Arbitrary<Value>): Promise<Value> =>
    (await fc.sample(arbitrary, { seed, numRuns: 1 }))[0]!
  const messages: Target[] = []
  for (const api of APIS)
    for (const version of versionsOf(api))
      messages.push(
        {
          name: `${api.name} request ${version}`,
          input: frameOf(
            encodeRequest(api, version, {}, await sample(arbitraryMessage(api.request, version))),
          ),
          decode: (frame) => decodeAnyRequest(api, frame),
        },
        {
          name: `${api.name} response ${version}`,
          input: frameOf(
            encodeResponse(api, version, 1, await sample(arbitraryMessage(api.response, version))),
          ),
          decode: (frame) => decodeResponse(api, version, frame),
        },
      )
  const compressed = COMPRESSED_ORDERS.map(({ name, codec, bytes }): Target => ({
    name,
    input: bytes,
    decode: async (input) =>
      expect((await decompress(codec, input, ORDERS.length)).length).toBeLessThanOrEqual(ORDERS.length),
  }))
  const payload = Buffer.from('0001000000010001740000000100000007ffffffff', 'hex')
  return [
    ...messages,
    ...compressed,
    { name: 'subscription', input: payload, decode: subscribedTopics },
    { name: 'assignment', input: payload, decode: assignedPartitions },
    { name: 'stream', input: Buffer.from('000000020102'.repeat(5), 'hex'), decode: readFrames },
  ]
}

function readFrames(stream: Uint8Array): void {
  const reader = new FrameReader(() => 1000)
  for (const byte of stream) {
    reader.push(Uint8Array.of(byte))
    reader.next()
  }
}

function applyEdit(input: Uint8Array, { kind, position, bytes }: Edit): Uint8Array {
  const at = position % (input.length + 1)
  const before = input.subarray(0, at)
  switch (kind) {
    case 'overwrite':
      return Buffer.concat([before, bytes, input.subarray(at + bytes.length)], input.length)
    case 'insert':
      return Buffer.concat([before, bytes, input.subarray(at)])
    case 'remove':
      return Buffer.concat([before, input.subarray(at + bytes.length)])
    case 'truncate':
      return before
  }
}
