import { execFile } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Closers, systemClock } from '@sluice/foundation'
import { MetadataState } from '@sluice/metadata'
import { CRASH_SAFETY_SETTINGS, isDamage, openPostgresStores, type Stores } from '@sluice/persistence'
import { createTestDatabase } from '@sluice/persistence/testing'
import { makeTemporaryFolder, startTemporaryPostgres } from '@sluice/postgres'
import { allOf } from '../../src/metadata/metadata-snapshot.js'
import { filledPartition } from '../copying/filled-partition.js'

/** The embedded PostgreSQL has no client programs. */
const PROGRAMS = '/usr/lib/postgresql/15/bin'

const closers = new Closers()
let server: Awaited<ReturnType<typeof startTemporaryPostgres>>
let url: string
let folder: string
let stores: Stores
let original: unknown
let nextGroupId = 2

const run = (program: string, ...args: string[]) => promisify(execFile)(join(PROGRAMS, program), args)

async function open(address: string): Promise<Stores> {
  const options = { poolMax: 3, applicationName: 'test', mayBeOff: CRASH_SAFETY_SETTINGS }
  const opened = await openPostgresStores({
    ...options,
    url: address,
    compression: 'off',
    clock: systemClock,
  })
  closers.add('stores', () => opened.close())
  return opened
}

async function addPartition({ partitions }: Stores): Promise<void> {
  const groupId = nextGroupId++
  await partitions.flush([filledPartition().drain({ groupId, topic: 'orders', number: groupId })!])
  await partitions.check(groupId)
}

/** Also writes, and runs the checks of `sluice verify`. */
async function contentOf(checked: Stores) {
  const { partitions, metadata, batches, damage } = checked
  await addPartition(checked)
  await partitions.check(2)
  await metadata.check()
  return {
    state: await partitions.load(2),
    batches: await batches.read(2, 0, 1_000_000),
    metadata: await metadata.load(),
    damage: [...(await damage.inspect()), ...(await damage.inspectSlice(0)).damage],
    isReported: damage.isReported(),
  }
}

beforeAll(async () => {
  folder = makeTemporaryFolder('dump')
  closers.add('dumps', () => rmSync(folder, { recursive: true }))
  server = await startTemporaryPostgres({ name: 'maintenance', binaries: { directory: PROGRAMS } })
  closers.add('server', () => server.stop())
  url = server.url('broker')
  stores = await open(url)
  const snapshot = new MetadataState().snapshot()
  await stores.metadata.flush({ appliedIndex: 1, appliedTerm: 1, snapshot, changes: allOf(snapshot) })
  original = { ...(await contentOf(stores)), damage: [], isReported: false }
})

afterAll(() => closers.closeAll())

test.each([['vacuumdb --full'], ['reindexdb'], ['reindexdb --concurrently']])(
  '%s is not taken for damage by open stores',
  async (command) => {
    const [program, ...flags] = command.split(' ')
    await run(program!, ...flags, '--dbname', url)
    expect(await contentOf(stores)).toEqual(original)
  },
)

test('a dump that pg_restore has restored is intact, and still reveals a lost row', async () => {
  const file = join(folder, 'custom')
  const target = await server.createDatabase('restored')
  await run('pg_dump', '--format=custom', '--file', file, url)
  await run('pg_restore', '--exit-on-error', '--no-owner', '--no-privileges', '--dbname', target, file)
  const restored = await open(target)
  expect(await contentOf(restored)).toEqual(original)
  await run('psql', '--command', 'DELETE FROM consumer_leases', target)
  expect(await restored.partitions.load(2).catch(isDamage)).toBe(true)
})

test("a plain dump is intact on the tests' own version of PostgreSQL", async () => {
  const file = join(folder, 'plain')
  const target = await createTestDatabase()
  closers.add('target', () => target.drop())
  await run('pg_dump', '--file', file, url)
  await run('psql', '--command', 'DROP SCHEMA public CASCADE; CREATE SCHEMA public', target.url)
  await run('psql', '--set=ON_ERROR_STOP=1', '--file', file, target.url)
  expect(await contentOf(await open(target.url))).toEqual(original)
})
