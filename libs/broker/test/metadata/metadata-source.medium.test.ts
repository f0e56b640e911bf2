import { expect, test } from '@jest/globals'
import type { MetadataListener } from '@sluice/broker-client'
import { encodeJson } from '@sluice/contracts'
import { ManualClock } from '@sluice/foundation/testing'
import {
  DEFAULT_SETTINGS,
  type MetadataChanges,
  type MetadataCommand,
  MetadataState,
  parseMetadataCommand,
} from '@sluice/metadata'
import type { RpcLink } from '@sluice/rpc'
import * as fc from 'fast-check'
import { FollowingSource, type MetadataSource, VotingSource } from '../../src/metadata/metadata-source.js'

const AT = 1_700_000_000_000
const COMMANDS: readonly MetadataCommand[] = [
  {
    kind: 'bootstrap',
    at: AT,
    clusterId: 'c',
    brokers: [{ id: 1, host: 'h', port: 7001, uuid: 'u1' }],
    settings: DEFAULT_SETTINGS,
  },
  ...Array.from({ length: 12 }, (_, i) => ({
    kind: 'create-topic' as const,
    at: AT,
    topic: `t${i}`,
    partitions: 1,
  })),
]

/** The local replica or the follower. */
class Copy {
  state = new MetadataState()
  readonly #listeners: MetadataListener[] = []

  onChange(listener: MetadataListener): () => void {
    this.#listeners.push(listener)
    return () => undefined
  }

  /** @param asSnapshot true to replace the state instead of applying the commands */
  take(count: number, asSnapshot: boolean): void {
    const commands = COMMANDS.slice(this.state.version, this.state.version + count)
    const next = asSnapshot ? MetadataState.fromJSON(this.state.toJSON()) : this.state
    const changes: MetadataChanges[] = commands.map(
      (command) => next.apply(next.version + 1, parseMetadataCommand({ ...command })).changes,
    )
    this.state = next
    if (commands.length > 0)
      for (const listener of this.#listeners) listener(asSnapshot ? undefined : changes)
  }
}

function sourceOf(follower: Copy, replica: Copy): FollowingSource {
  const unused = (): never => {
    throw new Error('nobody proposes here')
  }
  const calls = { ready: true, refresh: unused, callLeader: unused, awaitVersion: unused }
  const onChange = (listener: MetadataListener): (() => void) => follower.onChange(listener)
  return new FollowingSource({
    follower: {
      ...calls,
      onChange,
      get state() {
        return follower.state
      },
    },
    replica,
    direct: { ready: false, propose: unused },
    brokerId: 1,
    clock: new ManualClock(),
  })
}

const namesIn = (state: MetadataState): string[] => Array.from(state.partitions(), ({ name }) => name)

test('a following broker uses the newer of its two copies, and reports each change once', async () => {
  const step = fc.record({
    who: fc.constantFrom('follower', 'replica'),
    count: fc.integer({ min: 1, max: 4 }),
    asSnapshot: fc.boolean(),
  })
  await fc.assert(
    fc.property(
      fc.array(step, { size: 'max', maxLength: 20 }),
      fc.integer({ min: 0, max: 3 }),
      (steps, before) => {
        const copies = { follower: new Copy(), replica: new Copy() }
        copies.replica.take(before, true)
        const source = sourceOf(copies.follower, copies.replica)
        const known = new Set(namesIn(source.state))
        let told = source.state.version
        source.onChange((changes) => {
          expect(source.state.version).toBeGreaterThan(told)
          told = source.state.version
          const partitions = changes?.flatMap((change) => change.partitions) ?? source.state.partitions()
          for (const { name } of partitions) known.add(name)
        })
        for (const { who, count, asSnapshot } of steps) {
          copies[who].take(count, asSnapshot)
          expect(source.state.version).toBe(
            Math.max(copies.follower.state.version, copies.replica.state.version),
          )
          expect(told).toBe(source.state.version)
          expect([...known]).toEqual(namesIn(source.state))
        }
      },
    ),
  )
})

const DROPPED: MetadataCommand = { kind: 'replica-dropped', at: AT, groupId: 7, brokerId: 1 }
/** What the leader of the metadata decides about a partition that does not exist. */
const REJECTION = new MetadataState().apply(1, DROPPED).result

test.each(['leader', 'voter', 'added broker'])(
  'a rejection is returned as a result on a %s',
  async (kind) => {
    const decision = { version: 1, result: REJECTION }
    const response = encodeJson(decision)
    const clock = new ManualClock()
    const copy = new Copy()
    const waitedFor: number[] = []
    const voting = new VotingSource({
      replica: {
        state: copy.state,
        leader: 2,
        serving: kind === 'leader',
        currentVersion: () => Promise.resolve(1),
        onChange: () => undefined,
        propose: () => Promise.resolve(decision),
      },
      peers: {
        link: (id) =>
          id === 2 ? ({ request: () => Promise.resolve(response) } as unknown as RpcLink) : undefined,
      },
      activity: { brokerSeen: () => undefined },
      brokerId: 1,
      clock,
    })
    const following = new FollowingSource({
      direct: voting,
      follower: {
        state: copy.state,
        ready: true,
        refresh: () => Promise.resolve(),
        onChange: () => () => undefined,
        callLeader: (rpc) => Promise.resolve(rpc.response.decode(response)),
        awaitVersion: (version) => {
          waitedFor.push(version)
          return Promise.resolve()
        },
      },
      replica: copy,
      brokerId: 1,
      clock,
    })
    const source: MetadataSource = kind === 'added broker' ? following : voting
    expect(await source.propose(DROPPED)).toMatchObject({ error: { code: 'PARTITION_NOT_FOUND' } })
    expect(waitedFor).toEqual(kind === 'added broker' ? [1] : [])
  },
)
