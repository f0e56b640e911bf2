import { expect, test } from '@jest/globals'
import { type LogTruncationParts, truncateLogs } from '../src/upkeep/log-truncation.js'

const MIB = 2 ** 20
const FLUSHED = 90
const HELD_BY_ALL = 10

test.each([
  ['overtakes a lagging replica whose entries pin too much of the log', 32, FLUSHED],
  [
    'keeps what a lagging replica needs while only other Raft groups keep the log above its limit',
    31,
    HELD_BY_ALL,
  ],
])('log truncation %s', (_, pinnedMib, expected) => {
  const group = { log: { compactedIndex: 0 }, compactionLimit: () => HELD_BY_ALL }
  const truncatedTo: number[] = []
  truncateLogs({
    host: { compact: (_group: unknown, index: number) => truncatedTo.push(index) },
    wal: { stats: () => ({ diskBytes: 96 * MIB }), pinnedBytes: () => pinnedMib * MIB },
    limits: { logBytesMax: 32 * MIB },
    replicas: [{ group, flushedIndex: FLUSHED }],
    metadata: { group, snapshotIndex: 0 },
  } as unknown as LogTruncationParts)
  expect(truncatedTo).toEqual([expected])
})
