import { describe, expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { FrameError, FrameReader, framed } from '../src/frame-stream.js'
import { CommandKind, decodeCommand, encodeCommand, entryId } from '../src/log-command.js'

describe('frames between nodes', () => {
  test('round-trip with any chunk boundaries', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.uint8Array({ maxLength: 50 }), { maxLength: 6 }),
        fc.array(fc.integer({ min: 1, max: 20 }), { minLength: 1 }),
        (frames, cuts) => {
          const stream = Buffer.concat(frames.map(framed))
          const reader = new FrameReader()
          const read: Uint8Array[] = []
          for (let at = 0, i = 0; at < stream.length; i++) {
            const end = at + cuts[i % cuts.length]!
            read.push(...reader.push(stream.subarray(at, end)))
            at = end
          }
          expect(read).toEqual(frames)
        },
      ),
    )
  })

  test('an excessive length is rejected before anything is buffered', () => {
    expect(() => new FrameReader().push(Buffer.from([255, 255, 255, 255]))).toThrow(FrameError)
  })
})

describe('commands', () => {
  const id = entryId(3, Uint8Array.from([1, 2, 3, 4, 5, 6, 7, 8]), 99)

  test('round-trip through the codec', () => {
    const body = Buffer.from('tempor4636859')
    expect(decodeCommand(encodeCommand(CommandKind.STORE, id, body))).toEqual({
      kind: CommandKind.STORE,
      id,
      body: Uint8Array.from(body),
    })
    expect(decodeCommand(encodeCommand(CommandKind.WITHDRAW, id))).toMatchObject({
      kind: CommandKind.WITHDRAW,
      id,
    })
  })

  test('random bytes decode to a command or to undefined', async () => {
    const samples = await fc.sample(fc.tuple(fc.nat(3), fc.uint8Array({ maxLength: 40, size: 'max' })), {
      seed: 1,
      numRuns: 500,
    })
    const noise = samples.map(([kind, rest]) => Uint8Array.of(kind, ...rest))
    const accepted = noise.filter((bytes) => decodeCommand(bytes) !== undefined)
    expect(accepted.length).toBeGreaterThan(0)
    expect(accepted.length).toBeLessThan(noise.length / 2)
    for (const bytes of accepted) {
      const { kind, id, body } = decodeCommand(bytes)!
      expect(encodeCommand(kind, id, body)).toEqual(bytes)
    }
  })
})
