import { expect, test } from '@jest/globals'
import { libraryOf, type ProducerLibrary } from '../../src/kafka/producer-library.js'

const NOW = 1_700_000_000_000

type Producer = readonly [id: number, epoch: number, sequence: number]

function header(
  leaderEpoch: number,
  [id, epoch, sequence]: Producer,
  maxTimestamp = NOW,
  baseTimestamp = NOW,
): Buffer {
  const bytes = Buffer.alloc(61)
  bytes.writeInt32BE(leaderEpoch, 12)
  bytes.writeBigInt64BE(BigInt(baseTimestamp), 27)
  bytes.writeBigInt64BE(BigInt(maxTimestamp), 35)
  bytes.writeBigInt64BE(BigInt(id), 43)
  bytes.writeInt16BE(epoch, 51)
  bytes.writeInt32BE(sequence, 53)
  return bytes
}

test.each<[string, ProducerLibrary | undefined, Buffer, number]>([
  ['KafkaJS 1.8', 'kafkajs', header(0, [-1, 0, 0]), 5],
  ['KafkaJS 2.2', 'kafkajs', header(0, [-1, 0, 0]), 7],
  ['idempotent KafkaJS', 'kafkajs', header(0, [9, 2, 40]), 7],
  ['KafkaJS without timestamps', 'kafkajs', header(0, [-1, 0, 0], -1, -1), 7],
  ['Sarama 1.19', 'sarama', header(0, [-1, 0, 0], -1), 3],
  ['Sarama 1.22', 'sarama', header(0, [-1, -1, 0], -1), 3],
  ['idempotent Sarama 1.22', 'sarama', header(0, [9, 0, 40], -1), 3],
  ['Sarama 1.45.2', 'sarama', header(0, [-1, -1, 0]), 7],
  ['ruby-kafka', 'other', header(0, [-1, 0, 0]), 3],
  ['idempotent ruby-kafka', 'other', header(0, [9, 0, 40]), 3],
  ['kafka-python', 'other', header(0, [-1, -1, -1]), 7],
  ['kafka-go', 'other', header(-1, [-1, -1, -1]), 7],
  ['idempotent Java', 'other', header(-1, [9, 0, 40]), 7],
  ['@platformatic/kafka', 'other', header(0, [9, 0, 40]), 9],
  ['a truncated batch', undefined, Buffer.alloc(60), 7],
])('%s is recognised as %s', (_, library, batch, version) => {
  expect(libraryOf(batch, version, 'billing')).toBe(library)
})

test("a client id that names the library outweighs the version, but not another library's header", () => {
  const shared = header(0, [-1, 0, 0])
  expect(libraryOf(shared, 3, 'billing-kafkajs')).toBe('kafkajs')
  expect(libraryOf(shared, 7, 'ruby-kafka')).toBe('other')
  expect(libraryOf(header(0, [-1, -1, -1]), 3, 'kafkajs')).toBe('other')
})
