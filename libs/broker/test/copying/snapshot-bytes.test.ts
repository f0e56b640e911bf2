import { readFileSync } from 'node:fs'
import { expect, test } from '@jest/globals'
import { type PartitionSnapshot, PartitionState } from '@sluice/partition'
import { decodePartitionState, encodePartitionState } from '../../src/copying/partition-snapshot.js'
import { filledPartition } from './filled-partition.js'

const filled = filledPartition()
const empty = new PartitionState()
const STATES: Readonly<Record<string, PartitionSnapshot>> = {
  whole: filled.snapshot(),
  consumers: filled.consumerSnapshot(),
  producers: filled.producerSnapshot(),
  'no-consumers': empty.consumerSnapshot(),
  'no-producers': empty.producerSnapshot(),
}

/** Each line has a name, the header in hex, and the JSON. Released brokers and backups depend on these bytes. */
const GOLDEN = new Map(
  readFileSync(new URL('golden/partition-states.txt', import.meta.url), 'utf8')
    .split('\n')
    .map((line) => [line.split(' ', 1)[0], line]),
)

test.each(Object.entries(STATES))('the snapshot "%s" keeps its bytes', async (name, state) => {
  const bytes = Buffer.from(await encodePartitionState(state))
  expect(`${name} ${bytes.toString('hex', 0, 5)} ${bytes.toString('utf8', 5)}`).toBe(GOLDEN.get(name))
  expect(await decodePartitionState(bytes)).toEqual(state)
})
