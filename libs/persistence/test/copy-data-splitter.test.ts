import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { CopyDataSplitter } from '../src/connection/copy-data-splitter.js'

const SEEDS = Array.from({ length: 50 }, (_, seed) => seed)

test.each(SEEDS)('seed %i: COPY data and other messages are separated wherever the chunks end', (seed) => {
  const random = new SeededRandom(seed)
  const messages = Array.from({ length: 30 }, () => {
    const type = 'dddHcNZ'[random.below(7)]!
    // The bodies are full of bytes that could be mistaken for a type or a length.
    const length = [0, 1, 5, 300][random.below(4)]!
    const body = Buffer.from(Array.from({ length }, () => [0x64, 0, 4][random.below(3)]!))
    const header = Buffer.from(`${type}....`)
    header.writeUInt32BE(4 + length, 1)
    return { type, body, bytes: Buffer.concat([header, body]) }
  })
  const data: Buffer[] = []
  const others: Buffer[] = []
  const splitter = new CopyDataSplitter({
    onCopyData: (chunk, start, end) => data.push(chunk.subarray(start, end)),
    onOther: (bytes) => others.push(bytes),
  })
  const stream = Buffer.concat(messages.map(({ bytes }) => bytes))
  for (let at = 0; at < stream.length;)
    splitter.push(stream.subarray(at, (at += 1 + random.below(seed % 2 === 0 ? 6 : 500))))
  const hex = (parts: readonly Buffer[]): string => Buffer.concat(parts).toString('hex')
  expect(hex(data)).toBe(hex(messages.filter(({ type }) => type === 'd').map(({ body }) => body)))
  expect(hex(others)).toBe(hex(messages.filter(({ type }) => type !== 'd').map(({ bytes }) => bytes)))
})
