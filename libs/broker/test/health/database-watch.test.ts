import { afterEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { appliedChecksumOf, type DatabaseProbe } from '@sluice/persistence'
import { pino } from 'pino'
import type { PartitionReplica } from '../../src/replica/partition-replica.js'
import { BackgroundTasks } from '../../src/background-tasks.js'
import { DatabaseWatch, type DatabaseWatchParts } from '../../src/health/database-watch.js'

let tasks: BackgroundTasks | undefined

afterEach(() => tasks?.stop())

function probed(found: Partial<DatabaseProbe>): Promise<DatabaseProbe> {
  return Promise.resolve({ appliedChecksum: 1, metadataIndex: 0, settingsOff: [], serverId: 'a', ...found })
}

function start(parts: Partial<DatabaseWatchParts>): DatabaseWatch {
  const logger = pino({ level: 'silent' })
  const watch = new DatabaseWatch({
    replicas: () => [],
    appliedIndexes: () => Promise.resolve(new Map()),
    checkStateRows: () => Promise.resolve(),
    probe: () => probed({}),
    mayBeOff: [],
    repairSchema: () => Promise.resolve(),
    lost: () => undefined,
    removeIfDeleted: () => undefined,
    metadata: { writtenIndex: 0, rewrite: () => Promise.resolve() },
    timeoutMs: 20,
    logger,
    ...parts,
  })
  tasks = new BackgroundTasks([{ name: 'watch', everyMs: 5, run: () => watch.check() }], logger)
  tasks.start()
  return watch
}

test('an unresponsive database counts as failing until it responds', async () => {
  let respond: (indexes: ReadonlyMap<number, number>) => void = () => undefined
  const silent = new Promise<ReadonlyMap<number, number>>((resolve) => (respond = resolve))
  const database = start({ appliedIndexes: () => silent })
  expect(database.failure).toBeUndefined()
  await eventually(() => expect(database.failure).toBe('PostgreSQL has not responded for 20 ms'))
  respond(new Map())
  await eventually(() => expect(database.failure).toBeUndefined())
})

test('a database error is reported as the reason for the failure', async () => {
  const unreachable = (): Promise<never> => Promise.reject(new Error('connect ECONNREFUSED'))
  const database = start({ appliedIndexes: unreachable })
  await eventually(() => expect(database.failure).toBe('connect ECONNREFUSED'))
})

test('a server whose fsync is turned off while it runs is not safe until it is on again', async () => {
  let off: DatabaseProbe['settingsOff'] = ['fsync']
  const database = start({ probe: () => probed({ settingsOff: off }) })
  expect(database.isSafe).toBe(true)
  await eventually(() => expect(database.isSafe).toBe(false))
  expect(database.failure).toBe('PostgreSQL runs with fsync off')
  off = []
  await eventually(() => expect(database.isSafe).toBe(true))
  expect(database.failure).toBeUndefined()
})

test('applied indexes are queried only if the checksum differs, and a partition whose index fell is lost', async () => {
  const replicas = [2, 3].map(
    (groupId) => ({ info: { groupId }, flushedIndex: 10 }) as unknown as PartitionReplica,
  )
  const stored = new Map([
    [2, 10],
    [3, 10],
  ])
  const lost = new Set<PartitionReplica>()
  let listings = 0
  const database = start({
    replicas: () => replicas,
    probe: () =>
      probed({ appliedChecksum: [...stored].reduce((sum, row) => sum + appliedChecksumOf(...row), 0) }),
    appliedIndexes: () => {
      listings++
      return Promise.resolve(stored)
    },
    lost: (replica) => lost.add(replica),
  })
  await database.check()
  expect(listings).toBe(0)
  stored.set(2, 9).set(3, 11)
  await database.check()
  expect([...lost]).toEqual([replicas[0]])
})

test('the server is unknown while it fails, and for one check after its restart', async () => {
  let probe = () => probed({})
  const database = start({ probe: () => probe() })
  await tasks?.stop()
  const next = (): Promise<string | null> => database.check().then(() => database.server)
  await database.identifyServer()
  expect(database.server).toBe('a')
  probe = () => Promise.reject(new Error('connect ECONNREFUSED'))
  expect(await next()).toBeNull()
  probe = () => probed({ serverId: 'b' })
  expect([await next(), await next()]).toEqual([null, 'b'])
})
