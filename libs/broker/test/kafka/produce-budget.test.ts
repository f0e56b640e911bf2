import { expect, test } from '@jest/globals'
import { ProduceBudget, REQUEST_COST } from '../../src/kafka/apis/produce-budget.js'

const [GZIP, ZSTD] = [1, 4]
const CODEC_AT = 22

/** Returns how many batches of these decompressed sizes are not deferred. */
function admittedCount(
  codec: number,
  sizes: readonly number[],
  costMax: number = REQUEST_COST.usual,
): number {
  const partitionData = sizes.map((size, index) => {
    const records = Buffer.alloc(100)
    records[CODEC_AT] = codec
    records.writeUInt32LE(size, records.length - 4)
    return { index, records }
  })
  const budget = new ProduceBudget({ topicData: [{ name: 't', partitionData }] }, costMax)
  return sizes.filter((size) => {
    budget.startBatch(100)
    budget.addBytes(size)
    return !budget.isSpent
  }).length
}

test('a request that declares more than its budget stops after its first large batch, and its retry completes', () => {
  const sizes = Array<number>(21).fill(8_000_000)
  expect(admittedCount(GZIP, sizes)).toBe(1)
  expect(admittedCount(ZSTD, sizes)).toBe(4)
  expect(admittedCount(GZIP, sizes, REQUEST_COST.max)).toBe(21)
})

test('a large first batch does not stop a request that fits its budget', () => {
  expect(admittedCount(GZIP, [8_000_000, ...Array<number>(99).fill(1000)])).toBe(100)
})
