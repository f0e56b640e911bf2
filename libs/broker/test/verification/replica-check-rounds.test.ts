import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { pino } from 'pino'
import { ReplicaCheckRounds } from '../../src/verification/replica-check-rounds.js'

/** A partition whose batches and compared ranges have 1,000 messages each. */
class Partition {
  readonly info = { groupId: 2, name: 'orders-1' } as PartitionInfo
  readonly isLeading = true
  readonly logStart = 0
  flushedOffset = 4000
  different: readonly number[] = []
  readonly #starts: number[] = []
  readonly #rounds: ReplicaCheckRounds

  constructor(seed = 1) {
    this.#rounds = new ReplicaCheckRounds({
      check: {
        check: ({ flushedOffset: end }, from) => {
          this.#starts.push(from)
          const { different } = this
          return Promise.resolve({
            partition: '',
            from,
            to: from + 1000,
            end,
            same: [],
            different,
            repaired: [],
            unchecked: [],
            damaged: [],
          })
        },
      },
      ranges: { batchAt: (_groupId, offset) => Promise.resolve(offset - (offset % 1000)) },
      replicas: () => [this],
      config: { replicaCheckMs: 1, replicaScrubMs: 12 },
      random: new SeededRandom(seed),
      logger: pino({ level: 'silent' }),
    })
  }

  /** Returns the start offsets of the compared ranges. */
  async run(roundCount: number, growth = 0): Promise<number[]> {
    for (let i = 0; i < roundCount; i++) {
      await this.#rounds.checkNext()
      this.flushedOffset += growth
    }
    return this.#starts.splice(0)
  }
}

test('unchanged messages are all compared, one range per scrub interval', async () => {
  expect((await new Partition().run(48)).sort((a, b) => a - b)).toEqual([0, 1000, 2000, 3000])
})

test('new messages are compared in every round while a partition grows', async () => {
  expect(await new Partition().run(5, 1000)).toEqual([4000, 5000, 6000])
})

test('after a difference, every round scrubs', async () => {
  const partition = new Partition()
  partition.different = [3]
  await partition.run(12)
  partition.different = []
  expect(await partition.run(12)).toHaveLength(12)
})

test('a broker that keeps restarting still reaches every range', async () => {
  const starts = await Promise.all(Array.from({ length: 40 }, (_, seed) => new Partition(seed).run(12)))
  expect(new Set(starts.flat())).toEqual(new Set([0, 1000, 2000, 3000]))
})
