import { BUILD_VERSION, SeededRandom } from '@sluice/foundation'
import { withPoisonedMemory } from '@sluice/foundation/testing'
import { describe, expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { BLANK } from '../../src/core/message.js'
import { EntryKind, MessageKind, type RaftGroupId } from '../../src/core/types.js'
import {
  decodeFrame,
  encodeFrame,
  encodeFrameParts,
  epochOf,
  RaftDecodeError,
  type RoutedMessage,
} from '../../src/host/codec.js'
import { bytesOf, idOf } from './cluster.js'

const LINK = { from: idOf(1), to: idOf(2) }

const HEAD_BYTES = 5

const number = fc.nat({ max: Number.MAX_SAFE_INTEGER })
const entryBody = fc.record({
  term: number,
  kind: fc.constantFrom(...Object.values(EntryKind)),
  data: fc.uint8Array({ maxLength: 40 }),
})
const routed: fc.Arbitrary<RoutedMessage> = fc
  .record({
    group: fc.nat({ max: 0xffff_ffff }),
    incarnation: fc.nat({ max: 0xffff_ffff }),
    kind: fc.constantFrom(...Object.values(MessageKind)),
    index: fc.nat({ max: 1e12 }),
    numbers: fc.tuple(number, number, number, number, number, number),
    reject: fc.boolean(),
    bodies: fc.array(entryBody, { maxLength: 4 }),
  })
  .map(({ group, incarnation, kind, index, numbers, reject, bodies }) => {
    const [term, logTerm, commit, hint, hintTerm, context] = numbers
    const entries = bodies.map((body, i) => ({ index: index + 1 + i, ...body }))
    const count = entries.length
    const fields = { kind, index, reject, term, logTerm, commit, hint, hintTerm, context, count }
    return { group: group as RaftGroupId, incarnation, message: { ...BLANK, ...LINK, ...fields }, entries }
  })

function example(): Uint8Array {
  const entry = { index: 8, term: 3, kind: EntryKind.COMMAND, data: bytesOf('hello') }
  const message = { ...BLANK, ...LINK, kind: MessageKind.APPEND, term: 3, index: 7, logTerm: 2, count: 1 }
  return encodeFrame([{ group: 5 as RaftGroupId, incarnation: 9, message, entries: [entry] }], 4)
}

/** Returns `undefined` for an invalid frame, and throws any other error. */
function decoded(bytes: Uint8Array): readonly RoutedMessage[] | undefined {
  try {
    return decodeFrame(bytes, LINK)
  } catch (error) {
    expect(error).toBeInstanceOf(RaftDecodeError)
    return undefined
  }
}

describe('frames between hosts', () => {
  test('survive a round trip', async () => {
    await fc.assert(
      fc.property(fc.array(routed, { maxLength: 5 }), fc.nat({ max: 0xffff_ffff }), (messages, epoch) => {
        const frame = encodeFrame(messages, epoch)
        expect(epochOf(frame)).toBe(epoch)
        expect(decodeFrame(frame, LINK)).toEqual(messages)
      }),
    )
  })

  test('have the same bytes in parts, which share the large entries and expose no unwritten memory', async () => {
    const data = new Uint8Array(5000).fill(1)
    const message = { ...BLANK, ...LINK, kind: MessageKind.APPEND, count: 1 }
    const large = {
      group: 5 as RaftGroupId,
      incarnation: 9,
      message,
      entries: [{ index: 1, term: 1, kind: EntryKind.COMMAND, data }],
    }
    const frames = fc.array(fc.oneof(routed, fc.constant(large)), { maxLength: 6 })
    await fc.assert(
      fc.property(frames, fc.constantFrom(1, 20, 5000, 5001), (messages, sharedBytesMin) => {
        const parts = withPoisonedMemory(() => encodeFrameParts(messages, 4, sharedBytesMin))
        const frame = new Uint8Array(Buffer.concat(parts))
        expect(Buffer.compare(frame, encodeFrame(messages, 4))).toBe(0)
        expect(parts.includes(data)).toBe(messages.includes(large) && sharedBytesMin <= 5000)
      }),
    )
  })

  test('keep their bytes while later frames are encoded', async () => {
    const batches = await fc.sample(fc.array(routed, { maxLength: 5 }), { seed: 1, numRuns: 500 })
    const frames = batches.map((messages) => encodeFrameParts(messages, 4, 5000)[0]!)
    expect(new Set(frames.map(({ buffer }) => buffer)).size).toBeGreaterThan(1)
    expect(frames.map(decoded)).toEqual(batches)
  })

  test('every truncation is rejected, unless it falls between two messages', () => {
    const frame = example()
    for (let length = 0; length < frame.length; length++)
      if (length !== HEAD_BYTES) expect(decoded(frame.subarray(0, length))).toBeUndefined()
    expect(decoded(frame.subarray(0, HEAD_BYTES))).toEqual([])
    for (let length = 0; length < HEAD_BYTES; length++)
      expect(() => epochOf(frame.subarray(0, length))).toThrow(RaftDecodeError)
  })

  test('every flipped bit gives a message or a decode error, never anything else', () => {
    const frame = example()
    const seen = { rejected: 0, entries: 0 }
    for (let bit = 0; bit < frame.length * 8; bit++) {
      const flipped = Uint8Array.from(frame)
      flipped[bit >> 3]! ^= 1 << (bit & 7)
      const messages = decoded(flipped)
      if (messages === undefined) seen.rejected++
      for (const { data } of messages?.flatMap(({ entries }) => entries) ?? []) {
        expect(data.buffer).toBe(flipped.buffer)
        seen.entries++
      }
    }
    expect(seen.rejected).toBeGreaterThan(0)
    expect(seen.entries).toBeGreaterThan(0)
  })

  test('random bytes after a valid head are rejected', () => {
    const random = new SeededRandom(5)
    const head = example().subarray(0, HEAD_BYTES)
    for (let run = 0; run < 2000; run++) {
      const noise = Array.from({ length: 1 + random.below(300) }, () => random.below(256))
      expect(decoded(Uint8Array.of(...head, ...noise))).toBeUndefined()
    }
  })

  test('a frame cannot claim more entries than it can hold', () => {
    const frame = example()
    new DataView(frame.buffer).setUint32(HEAD_BYTES + 68, 0xffff_ffff, true)
    expect(decoded(frame)).toBeUndefined()
  })

  test('an unknown message kind is rejected', () => {
    const frame = example()
    frame[HEAD_BYTES + 8] = 99
    expect(decoded(frame)).toBeUndefined()
  })

  test('another version is rejected', () => {
    for (const version of [0, 1, 2, 4, 255]) {
      const frame = example()
      frame[0] = version
      expect(decoded(frame)).toBeUndefined()
      for (const read of [() => decodeFrame(frame, LINK), () => epochOf(frame)])
        expect(read).toThrow(
          expect.objectContaining({
            code: 'UNSUPPORTED_VERSION',
            message: `unsupported Raft frame version ${version}: release ${BUILD_VERSION} reads version 3`,
          }),
        )
    }
  })

  test('the bytes of version 3 are pinned: a new format needs a new version', () => {
    expect(Buffer.from(example()).toString('hex')).toBe(
      '030400000005000000090000000500000000000000000008400000000000001c4000000000000000400000000000000000000000000000000000000000000000000000000000000000010000000000000000000840000500000068656c6c6f',
    )
  })
})
