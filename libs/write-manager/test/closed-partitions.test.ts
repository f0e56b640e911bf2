import { createHash } from 'node:crypto'
import { expect, test } from '@jest/globals'
import { DEFAULT_SETTINGS, type MetadataCommand, MetadataState, type TopicInfo } from '@sluice/metadata'
import { LOOKBACK_MS, PartitionChooser } from '../src/produce/partition-chooser.js'

const CLOSED_AT = 10 * LOOKBACK_MS
const IDS = Array.from({ length: 20 }, (_, i) => createHash('md5').update(String(i)).digest('hex'))

function shrunkAt(featureLevel: number): TopicInfo {
  const state = new MetadataState()
  const brokers = [{ id: 1, host: 'h', port: 7001, uuid: '' }]
  const commands: MetadataCommand[] = [
    { kind: 'bootstrap', at: 0, clusterId: 'c', brokers, settings: { ...DEFAULT_SETTINGS, featureLevel } },
    { kind: 'create-topic', at: 0, topic: 'A', partitions: 1 },
    { kind: 'add-partition', at: 0, topic: 'A' },
    { kind: 'close-partition', at: CLOSED_AT, topic: 'A' },
  ]
  for (const command of commands) state.apply(state.version + 1, command)
  return state.topic('A')!
}

test.each([
  { level: 12, afterMs: LOOKBACK_MS - 1, looks: true },
  { level: 12, afterMs: LOOKBACK_MS, looks: false },
  { level: 11, afterMs: LOOKBACK_MS, looks: true },
])(
  '$afterMs ms after a partition closed at level $level, a publish looks in it: $looks',
  ({ level, afterMs, looks }) => {
    const topic = shrunkAt(level)
    const earlier = IDS.flatMap((id) => new PartitionChooser().byId(topic, id, CLOSED_AT + afterMs).earlier)
    expect(earlier.length > 0).toBe(looks)
  },
)
