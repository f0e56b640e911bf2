import { expect, test } from '@jest/globals'
import { ManualClock } from '@sluice/foundation/testing'
import { DEFAULT_SETTINGS, type MetadataCommand, MetadataState } from '@sluice/metadata'
import type { Configuration, NodeId, RaftGroup } from '@sluice/raft'
import { pino } from 'pino'
import { ClusterBalancer } from '../../src/metadata/cluster-balancer.js'

/** A metadata leader whose Raft group commits everything immediately. */
class Led {
  readonly state = new MetadataState()
  readonly proposed: MetadataCommand[] = []
  serving = true
  configuration: Configuration

  constructor(clock: ManualClock, brokerIds: readonly number[]) {
    const voters = brokerIds as readonly NodeId[]
    const none = { votersOutgoing: [], learners: [], promotable: [], context: new Uint8Array(0) }
    this.configuration = { voters, ...none }
    const brokers = brokerIds.map((id) => ({ id, host: 'h', port: 7000 + id, uuid: '' }))
    const at = clock.now()
    void this.propose({ kind: 'bootstrap', at, clusterId: 'c', brokers, settings: DEFAULT_SETTINGS })
  }

  get group(): RaftGroup {
    return {
      configuration: this.configuration,
      commit: this.state.version,
      isConfigurationCommitted: true,
      state: { leader: 1 },
      progress: (id: number) =>
        id === 1 ? undefined : { state: 'replicate', match: this.state.version, isLost: false },
      changeConfiguration: (to: Partial<Configuration>) => {
        this.configuration = { ...this.configuration, ...to }
        return { kind: 'proposed' }
      },
      transferLeadership: () => undefined,
    } as unknown as RaftGroup
  }

  propose(command: MetadataCommand): Promise<{ version: number; result: Record<string, unknown> }> {
    this.proposed.push(command)
    const version = this.state.version + 1
    return Promise.resolve({ version, result: this.state.apply(version, command).result })
  }
}

function balancerOf(clock: ManualClock): ClusterBalancer {
  return new ClusterBalancer({
    clock,
    sizes: () => Promise.resolve(new Map()),
    joiners: () => ({ absent: [], steady: [] }),
    logger: pino({ level: 'silent' }),
  })
}

test('a broker that was added becomes a member of the metadata group and gets its share of the replicas', async () => {
  const clock = new ManualClock()
  const metadata = new Led(clock, [1, 2, 3])
  await metadata.propose({ kind: 'create-topic', at: clock.now(), topic: 'orders', partitions: 8 })
  const balancer = balancerOf(clock)
  await balancer.decide(metadata)
  const before = metadata.proposed.length
  await metadata.propose({ kind: 'add-broker', at: clock.now(), host: 'h', port: 7004, uuid: 'new' })
  clock.advance(1000)
  const at = clock.now()
  await metadata.propose({ kind: 'activity', at, producers: [], consumers: [], brokers: [[4, at]] })
  for (let round = 0; round < 4; round++) {
    balancer.changeMembers(metadata)
    await balancer.decide(metadata)
  }
  const { voters, learners } = metadata.configuration
  expect([...voters, ...learners]).toContain(4)
  expect(metadata.proposed.slice(before).map(({ kind }) => kind)).toContain('start-plan')
})

test('a broker that does not lead the metadata decides nothing', async () => {
  const clock = new ManualClock()
  const metadata = new Led(clock, [1, 2, 3])
  await metadata.propose({ kind: 'add-broker', at: clock.now(), host: 'h', port: 7004, uuid: 'new' })
  const before = metadata.proposed.length
  metadata.serving = false
  await balancerOf(clock).decide(metadata)
  expect(metadata.proposed).toHaveLength(before)
})
