import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { FrameReader, ProtocolError } from '../src/index.js'

function prefix(sizeBytes: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(sizeBytes)
  return bytes
}

function drain(reader: FrameReader): Buffer[] {
  const frames: Buffer[] = []
  for (let frame = reader.next(); frame !== undefined; frame = reader.next()) frames.push(Buffer.from(frame))
  return frames
}

test('frames survive any split of the stream, whenever they are read', async () => {
  const frame = fc.oneof(fc.nat(8), fc.nat(3000)).map((size) => Buffer.alloc(size, `frame of ${size}`))
  const step = fc.record({ size: fc.oneof(fc.nat(6), fc.nat(1500)), drains: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(frame), fc.array(step, { maxLength: 80, size: 'max' }), (frames, steps) => {
      const stream = Buffer.concat(frames.flatMap((bytes) => [prefix(bytes.length), bytes]))
      const reader = new FrameReader(() => 3000)
      const received: Buffer[] = []
      let at = 0
      for (const { size, drains } of [...steps, { size: stream.length, drains: true }]) {
        reader.push(stream.subarray(at, at + size))
        at += size
        if (drains) received.push(...drain(reader))
      }
      expect(received.map(String)).toEqual(frames.map(String))
      expect(reader.bufferedBytes).toBe(0)
    }),
    { seed: 32, numRuns: 300 },
  )
})

test('a frame within one chunk is a view of it, even if its prefix began in the previous chunk', () => {
  const reader = new FrameReader(() => 10)
  const chunk = Uint8Array.of(0, 2, 1, 1, 0, 0, 0, 1, 1, 0)
  reader.push(Uint8Array.of(0, 0))
  expect(reader.next()).toBeUndefined()
  reader.push(chunk)
  const frames = [reader.next()!, reader.next()!]
  chunk.fill(9)
  expect(frames.map((frame) => [...frame])).toEqual([[9, 9], [9]])
  expect(reader.bufferedBytes).toBe(1)
})

test('a declared size allocates nothing', () => {
  const before = process.memoryUsage().arrayBuffers
  const reader = new FrameReader(() => 2 ** 30)
  reader.push(Buffer.concat([prefix(2 ** 30), Buffer.alloc(10)]))
  expect(reader.next()).toBeUndefined()
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(2 ** 20)
  expect(reader.bufferedBytes).toBe(14)
})

test('a large frame can arrive byte by byte', () => {
  const frame = Buffer.alloc(50_000, 'abcdefg')
  const reader = new FrameReader(() => frame.length)
  const frames = [...prefix(frame.length), ...frame].flatMap((byte) => {
    reader.push(Uint8Array.of(byte))
    return drain(reader)
  })
  expect(frames.map(String)).toEqual([String(frame)])
})

test.each([-1, -(2 ** 31), 11])('the size %i is rejected before the frame arrives', (sizeBytes) => {
  const reader = new FrameReader(() => 10)
  reader.push(prefix(sizeBytes))
  expect(() => reader.next()).toThrow(ProtocolError)
})

test('a limit that rises applies to frames that are already buffered', () => {
  let bytesMax = 1
  const reader = new FrameReader(() => bytesMax)
  reader.push(Buffer.concat([prefix(1), Buffer.alloc(1), prefix(5), Buffer.alloc(5)]))
  expect(reader.next()).toHaveLength(1)
  bytesMax = 5
  expect(reader.next()).toHaveLength(5)
})
