import { expect, test } from '@jest/globals'
import { decodeJson, encodeJson } from '@sluice/contracts'
import { DEFAULT_SETTINGS, downloadSnapshot, jsonPieces, type MetadataCommand } from '@sluice/metadata'
import { EntryKind, type RaftGroup, Role } from '@sluice/raft'
import { MetadataReplica } from '../../src/metadata/metadata-replica.js'
import type { MetadataCopy } from '../../src/metadata/metadata-snapshot.js'

const LIMITS = { partitions: 100, groups: 100, accessKeys: 100, registrations: 1_000_000 }

const CONFIGURATION = Uint8Array.of(1, 2, 3)
const AT_ONCE = { waitMs: 0, gatherMs: 0 }

function replica(persist: (copy: MetadataCopy) => Promise<unknown>): MetadataReplica {
  const made = new MetadataReplica(undefined, persist, LIMITS)
  made.attach({ configurationAt: () => CONFIGURATION } as unknown as RaftGroup)
  made.stateChanged({ role: Role.FOLLOWER, term: 1, leader: 1 as never })
  return made
}

function apply(to: MetadataReplica, ...commands: MetadataCommand[]): void {
  const first = to.appliedIndex + 1
  to.apply(
    commands.map((command, i) => ({
      index: first + i,
      term: 1,
      kind: EntryKind.COMMAND,
      data: encodeJson(command),
    })),
  )
}

const brokers = [1, 2, 3].map((id) => ({ id, host: 'h', port: 7000 + id, uuid: '' }))
const found: MetadataCommand = {
  kind: 'bootstrap',
  at: 1,
  clusterId: 'c',
  brokers,
  settings: DEFAULT_SETTINGS,
}
const topic = (name: string): MetadataCommand => ({ kind: 'create-topic', at: 2, topic: name, partitions: 1 })

test('a command that is above the feature level, or must wait for its raise, does not reach the log', async () => {
  const leader = new MetadataReplica(undefined, () => Promise.resolve(), LIMITS)
  const logged: unknown[] = []
  const propose = (commands: readonly Uint8Array[]): { readonly kind: 'overloaded' } => {
    logged.push(...commands.map((command) => decodeJson(command)))
    return { kind: 'overloaded' }
  }
  leader.attach({ propose } as unknown as RaftGroup)
  apply(leader, { ...found, settings: { ...DEFAULT_SETTINGS, featureLevel: 3 } }, topic('a'))
  leader.stateChanged({ role: Role.LEADER, term: 2, leader: 1 as never })
  leader.apply([{ index: 3, term: 2, kind: EntryKind.NOOP, data: new Uint8Array() }])
  const update = { kind: 'update-broker', at: 3, ...brokers[0]! } as const
  expect(
    await leader.propose({ ...update, kafka: [{ name: 'plain', host: 'h', port: 9092 }] }),
  ).toMatchObject({
    version: 3,
    result: { error: { code: 'UNSUPPORTED_VERSION', outcome: 'no' } },
  })
  await expect(leader.propose(topic('b'))).rejects.toMatchObject({ code: 'NO_QUORUM' })
  expect(logged).toEqual([])
  await expect(leader.propose(update)).rejects.toMatchObject({ code: 'OVERLOADED' })
  expect(logged).toMatchObject([update])
})

test('a late broker persists a snapshot before it installs it, and continues from there', async () => {
  const sender = replica(() => Promise.resolve())
  apply(sender, found, topic('a'), topic('b'))
  const persisted: MetadataCopy[] = []
  const receiver: MetadataReplica = replica((copy) => {
    expect(receiver.appliedIndex).toBe(0)
    persisted.push(copy)
    return Promise.resolve()
  })
  const told: number[] = []
  receiver.onChange(() => told.push(receiver.state.version))
  await receiver.restore(await sender.openSnapshot())
  const encoded = (copy: MetadataCopy) => ({ ...copy, state: [...jsonPieces(copy.state)] })
  expect(persisted.map(encoded)).toEqual([encoded(sender.copy())])
  expect(encoded(receiver.copy())).toEqual(encoded(sender.copy()))
  expect(told).toEqual([3])
  apply(sender, topic('c'))
  apply(receiver, topic('c'))
  expect(receiver.state.toJSON()).toEqual(sender.state.toJSON())
  expect(await receiver.follow(1, AT_ONCE)).toBeUndefined()
  expect((await receiver.follow(3, AT_ONCE))?.entries.map(([index]) => index)).toEqual([4])
})

test('a snapshot that cannot be persisted is not installed', async () => {
  const sender = replica(() => Promise.resolve())
  apply(sender, found)
  const receiver = replica(() => Promise.reject(new Error('the disk is full')))
  await expect(receiver.restore(await sender.openSnapshot())).rejects.toThrow('the disk is full')
  expect([receiver.appliedIndex, receiver.state.clusterId]).toEqual([0, ''])
})

test('a broker that knows no leader rejects followers', async () => {
  const late = replica(() => Promise.resolve())
  late.stateChanged({ role: Role.FOLLOWER, term: 2, leader: 0 })
  await expect(late.follow(0, AT_ONCE)).rejects.toMatchObject({ code: 'NOT_LEADER' })
  await expect(late.currentVersion()).rejects.toMatchObject({ code: 'NOT_LEADER' })
})

test('changes reach a follower immediately, or in batches if it asks for them', async () => {
  const sender = replica(() => Promise.resolve())
  apply(sender, found)
  const hasty = sender.follow(1, { waitMs: 10_000, gatherMs: 0 })
  const patient = sender.follow(1, { waitMs: 10_000, gatherMs: 50 })
  apply(sender, topic('a'))
  expect(await hasty).toMatchObject({ version: 2, entries: [[2, { topic: 'a' }]] })
  apply(sender, topic('b'))
  expect(await patient).toMatchObject({
    version: 3,
    entries: [
      [2, { topic: 'a' }],
      [3, { topic: 'b' }],
    ],
  })
})

/** Registers producers, in batches of 1,000 whose commands take a quarter of a megabyte. */
function register(to: MetadataReplica, batchCount: number): void {
  const command: MetadataCommand = { kind: 'register-producer', at: 3, topic: 't'.repeat(190) }
  for (let batch = 0; batch < batchCount; batch++) apply(to, ...Array<MetadataCommand>(1000).fill(command))
}

function largeReplica(): MetadataReplica {
  const large = replica(() => Promise.resolve())
  apply(large, found)
  register(large, 5)
  return large
}

test('a Raft snapshot of many pieces has the bytes that earlier versions read, and is installed whole', async () => {
  const [sender, receiver] = [largeReplica(), replica(() => Promise.resolve())]
  const source = await sender.openSnapshot()
  const json = JSON.stringify(sender.state)
  expect(Buffer.from(await source.read(0, source.sizeBytes)).toString()).toBe(json)
  await receiver.restore(source)
  expect(JSON.stringify(receiver.state)).toBe(json)
})

test('a download has the state of its first request, and the commands since then are kept for it', async () => {
  const sender = largeReplica()
  const json = JSON.stringify(sender.state)
  const { head, state } = await downloadSnapshot((next) => {
    if (next.chunk === 1) register(sender, 20)
    return Promise.resolve(sender.readChunk({ ...next, indexMin: 0 }))
  })
  expect(JSON.stringify(state)).toBe(json)
  expect((await sender.follow(head.index, AT_ONCE))?.entries[0]?.[0]).toBe(head.index + 1)
  sender.close()
  apply(sender, topic('a'))
  expect(await sender.follow(head.index, AT_ONCE)).toBeUndefined()
})

test('a download whose snapshot is gone starts again, but not forever', async () => {
  const sender = largeReplica()
  const download = (losses: number) =>
    downloadSnapshot((next) => {
      if (next.chunk === 2 && losses-- > 0) {
        sender.close()
        apply(sender, topic('a'))
      }
      return Promise.resolve(sender.readChunk({ ...next, indexMin: 0 }))
    })
  expect(JSON.stringify((await download(1)).state)).toBe(JSON.stringify(sender.state))
  await expect(download(Infinity)).rejects.toMatchObject({ code: 'OVERLOADED' })
})

test('downloads share a snapshot only if it is recent enough', () => {
  const sender = largeReplica()
  const begin = (indexMin: number) => sender.readChunk({ snapshot: undefined, chunk: 0, indexMin }).head
  const { snapshot, index } = begin(0)
  apply(sender, topic('a'))
  expect(begin(index).snapshot).toBe(snapshot)
  expect(begin(index + 1).index).toBe(index + 1)
  expect(() => begin(index + 2)).toThrow('not the metadata leader')
  expect(() => sender.readChunk({ snapshot, chunk: 99, indexMin: 0 })).toThrow('read the chunks in order')
})

test('large commands reach a follower in several responses', async () => {
  const sender = replica(() => Promise.resolve())
  const producers = Array.from({ length: 5000 }, (_, id) => [id + 1, 1_700_000_000_000] as const)
  const activity: MetadataCommand = { kind: 'activity', at: 3, producers, consumers: [], brokers: [] }
  apply(sender, found, ...Array<MetadataCommand>(30).fill(activity))
  const indexes: number[] = []
  for (let version = 0; version < sender.appliedIndex;) {
    const response = (await sender.follow(version, AT_ONCE))!
    expect(encodeJson(response).length).toBeLessThan(1_100_000)
    indexes.push(...response.entries.map(([index]) => index))
    version = response.version
  }
  expect(indexes).toEqual(Array.from({ length: 31 }, (_, at) => at + 1))
})
