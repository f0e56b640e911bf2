import { describe, expect, test } from '@jest/globals'
import { type Frame, FrameKind, FrameParser } from '@sluice/rpc'
import * as fc from 'fast-check'
import { frameSizeBytes, packFrames } from '../src/frame.js'
import { PROTOCOL_VERSIONS } from '../src/protocol.js'

function encode(frames: readonly Frame[], version = 2): Uint8Array {
  const bytes = Buffer.concat(packFrames(frames, version))
  expect(bytes).toHaveLength(frames.reduce((sum, frame) => sum + frameSizeBytes(frame.payload), 0))
  return new Uint8Array(bytes)
}

const frameArbitrary: fc.Arbitrary<Frame> = fc.record({
  kind: fc.constantFrom(...Object.values(FrameKind)),
  method: fc.integer({ min: 0, max: 65_535 }),
  id: fc.integer({ min: 0, max: 2 ** 32 - 1 }),
  payload: fc.uint8Array({ maxLength: 60 }),
})

describe('a stream of frames', () => {
  test('is parsed the same at any chunk boundaries', async () => {
    await fc.assert(
      fc.property(
        fc.array(frameArbitrary, { maxLength: 8 }),
        fc.array(fc.integer({ min: 1, max: 40 })),
        (frames, cuts) => {
          const bytes = encode(frames)
          const got: Frame[] = []
          const parser = new FrameParser(1000, 2, (frame) =>
            got.push({ ...frame, payload: frame.payload.slice() }),
          )
          let at = 0
          for (const cut of cuts) {
            parser.push(bytes.slice(at, at + cut))
            at += cut
          }
          parser.push(bytes.slice(at))
          expect(got).toEqual(frames)
        },
      ),
    )
  })

  test("is parsed the same when its bytes are written into the parser's room", async () => {
    await fc.assert(
      fc.property(
        fc.array(frameArbitrary, { maxLength: 8 }),
        fc.integer({ min: 1, max: 40 }),
        (frames, step) => {
          const bytes = encode(frames)
          const got: Frame[] = []
          const parser = new FrameParser(1000, 2, (frame) => got.push(frame))
          for (let at = 0; at < bytes.length;) {
            const { room } = parser
            const chunk = bytes.slice(at, at + Math.min(step, room?.length ?? step))
            room?.set(chunk)
            if (room === undefined) parser.push(chunk)
            else parser.advance(chunk.length)
            at += chunk.length
          }
          expect(got).toEqual(frames)
        },
      ),
      { seed: 48 },
    )
  })

  test('has the same bytes when a payload is sent in parts', () => {
    const parts = [3, 20_000, 30_000, 0, 5].map((size, i) => Buffer.alloc(size, i))
    const frame = { kind: FrameKind.REQUEST, method: 1, id: 7 }
    const chunks = packFrames([{ ...frame, payload: parts }], 2)
    expect(Buffer.concat(chunks).equals(encode([{ ...frame, payload: Buffer.concat(parts) }]))).toBe(true)
    expect(chunks).toContain(parts[1])
  })

  test('is parsed the same byte by byte', () => {
    const frames: Frame[] = [
      { kind: FrameKind.REQUEST, method: 1, id: 7, payload: new Uint8Array([1, 2, 3]) },
      { kind: FrameKind.PING, method: 0, id: 0, payload: new Uint8Array(0) },
    ]
    const got: Frame[] = []
    const parser = new FrameParser(1000, 2, (frame) => got.push({ ...frame, payload: frame.payload.slice() }))
    for (const byte of encode(frames)) parser.push(new Uint8Array([byte]))
    expect(got).toEqual(frames)
  })

  test('is rejected with PROTOCOL at a length out of range or an unknown kind, after the frames before it', async () => {
    const frameBytesMax = 68
    // The length alone is enough: the parser must not wait for the bytes that it announces.
    const wrongLength = fc
      .oneof(
        fc.nat(7),
        fc.constant(frameBytesMax + 1),
        fc.integer({ min: frameBytesMax + 1, max: 2 ** 32 - 1 }),
      )
      .map((length) => {
        const bytes = Buffer.alloc(4)
        bytes.writeUInt32LE(length)
        return bytes
      })
    const wrongKind = fc
      .tuple(frameArbitrary, fc.oneof(fc.constant(0), fc.integer({ min: FrameKind.PONG + 1, max: 255 })))
      .map(([frame, kind]) => encode([{ ...frame, kind: kind as FrameKind }]))
    await fc.assert(
      fc.property(
        fc.array(frameArbitrary, { maxLength: 4 }),
        fc.oneof(wrongLength, wrongKind),
        fc.integer({ min: 1, max: 100 }),
        (frames, wrong, chunkBytes) => {
          const bytes = new Uint8Array([...encode(frames), ...wrong])
          const got: Frame[] = []
          const parser = new FrameParser(frameBytesMax, 2, (frame) =>
            got.push({ ...frame, payload: frame.payload.slice() }),
          )
          expect(() => {
            for (let at = 0; at < bytes.length; at += chunkBytes)
              parser.push(bytes.slice(at, at + chunkBytes))
          }).toThrow(expect.objectContaining({ code: 'PROTOCOL' }))
          expect(got).toEqual(frames)
        },
      ),
      { seed: 1, numRuns: 1000 },
    )
  })
})

const FRAME: Frame = { kind: FrameKind.REQUEST, method: 0x0102, id: 0x03040506, payload: Uint8Array.of(7, 8) }

/** The wire format of each version. These bytes must never change. */
const GOLDEN: readonly (readonly [version: number, hex: string])[] = [
  [2, '0a0000000102020106050403' + '0708'],
]

test.each(GOLDEN)('version %i of the frame has the bytes that it always had', (version, hex) => {
  const bytes = encode([FRAME], version)
  expect(Buffer.from(bytes).toString('hex')).toBe(hex)
  const got: Frame[] = []
  new FrameParser(1000, version, (frame) => got.push({ ...frame, payload: frame.payload.slice() })).push(
    bytes,
  )
  expect(got).toEqual([FRAME])
})

test('large payloads are sent without copying, in order with small ones', () => {
  const frames = [3, 20_000, 0, 5, 16_384, 16_384, 7].map((length, id) => ({
    ...FRAME,
    id,
    payload: new Uint8Array(length).fill(id),
  }))
  const chunks = packFrames(frames, 2)
  for (const id of [1, 4, 5]) expect(chunks).toContain(frames[id]!.payload)
  expect(chunks).toHaveLength(7)
  const got: Frame[] = []
  new FrameParser(100_000, 2, (frame) => got.push({ ...frame, payload: frame.payload.slice() })).push(
    encode(frames),
  )
  expect(got).toEqual(frames)
})

test('the golden frames cover every supported version', () => {
  expect(GOLDEN.map(([version]) => version)).toEqual([...PROTOCOL_VERSIONS].reverse())
})

test.each([0, 1, 3, 255])(
  'a frame of version %i on a connection of version 2 is UNSUPPORTED_VERSION',
  (byte) => {
    const bytes = encode([FRAME])
    bytes[5] = byte
    expect(() => new FrameParser(1000, 2, () => undefined).push(bytes)).toThrow(
      expect.objectContaining({
        code: 'UNSUPPORTED_VERSION',
        message: `received a frame of version ${byte} on a sluice-rpc/2 connection`,
      }),
    )
  },
)
