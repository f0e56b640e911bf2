import { tmpdir } from 'node:os'
import path from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { expect, test } from '@jest/globals'
import { ManualClock } from '@sluice/foundation/testing'
import { pino } from 'pino'
import { readBrokerConfig } from '../../src/config.js'
import { type DiskSpace, fullestDisk } from '../../src/health/disk-space.js'
import { DiskWatch } from '../../src/health/disk-watch.js'

const MIB = 1024 * 1024

interface World {
  free: number
  total: number
  user: DiskSpace['user']
  elsewhere: (number | undefined)[]
  changes: (string | undefined)[]
  measurementCount: number
  readonly clock: ManualClock
  readonly watch: DiskWatch
}

/** A broker with segments of 64 MiB: its disk is nearly full below 256 MiB. */
function open(): World {
  const clock = new ManualClock()
  const world: World = {
    free: 256 * MIB,
    total: 8192 * MIB,
    user: 'broker',
    elsewhere: [],
    changes: [],
    measurementCount: 0,
    clock,
    watch: new DiskWatch({
      fullestDisk: () => {
        world.measurementCount++
        return Number.isNaN(world.free)
          ? Promise.reject(new Error('EIO'))
          : Promise.resolve({ user: world.user, freeBytes: world.free, totalBytes: world.total })
      },
      segmentBytes: 64 * MIB,
      freeElsewhere: () => Promise.resolve(world.elsewhere),
      changed: () => world.changes.push(world.watch.shortage),
      clock,
      logger: pino({ enabled: false }),
    }),
  }
  return world
}

/** Writes to the log every 10 ms, until the time has passed or the broker rejects messages. */
async function write(world: World, load: { forMs: number; bytesPerSecond: number }): Promise<void> {
  for (let passedMs = 0; passedMs < load.forMs && world.watch.shortage === undefined; passedMs += 10) {
    world.clock.advance(10)
    world.free -= load.bytesPerSecond / 100
    world.watch.written()
    await setImmediate()
  }
}

test.each([
  { free: 4097, perSecond: 2 },
  { free: 4096, perSecond: 20 },
])('a busy disk with $free MiB free is measured $perSecond times a second', async ({ free, perSecond }) => {
  const world = open()
  world.free = free * MIB
  await world.watch.check()
  world.measurementCount = 0
  await write(world, { forMs: 3000, bytesPerSecond: 0 })
  expect(world.measurementCount).toBe(3 * perSecond)
})

test.each([4097, 4500, 6000, 8000])(
  'a disk with %i MiB free that fills at 4,000 MiB/s rejects messages before it is full',
  async (free) => {
    const world = open()
    world.free = free * MIB
    await world.watch.check()
    await write(world, { forMs: 3000, bytesPerSecond: 4000 * MIB })
    expect(world.watch.shortage).toBeDefined()
    expect(world.free).toBeGreaterThan(0)
  },
)

test('a disk that is nearly full has no room for messages until twice as much is free', async () => {
  const world = open()
  await world.watch.check()
  expect(world.watch.shortage).toBeUndefined()
  world.free = 255 * MIB
  await world.watch.check()
  const reason = expect.stringMatching(/nearly full \(255 MiB free\): .* when 512 MiB are free/)
  expect(world.watch.shortage).toEqual(reason)
  // Reserves that other brokers on this disk release must not resume publishing.
  world.free = 511 * MIB
  await world.watch.check()
  expect(world.watch.shortage).toContain('511 MiB free')
  world.free = 512 * MIB
  await world.watch.check()
  expect(world.watch.shortage).toBeUndefined()
  expect(world.changes).toEqual([reason, undefined])
})

test.each([
  { total: 1024, stop: 256, resume: 384 },
  { total: 512, stop: 128, resume: 192 },
])(
  'a disk of $total MiB stops below $stop MiB and resumes at $resume MiB',
  async ({ total, stop, resume }) => {
    const world = open()
    world.total = total * MIB
    const accepts: boolean[] = []
    for (const free of [stop, stop - 1, resume - 1, resume]) {
      world.free = free * MIB
      await world.watch.check()
      accepts.push(world.watch.stats?.shortage === undefined)
    }
    expect(accepts).toEqual([true, false, false, true])
    expect(world.watch.stats).toEqual({
      user: 'broker',
      freeBytes: resume * MIB,
      totalBytes: total * MIB,
      freeBytesMin: stop * MIB,
    })
  },
)

test.each([
  [160, ['compaction', 'releases', 'dead-letters', 'cancellations', 'group-log']],
  [128, ['releases', 'dead-letters', 'cancellations', 'group-log']],
  [96, ['dead-letters', 'cancellations', 'group-log']],
  [95, ['cancellations', 'group-log']],
  [15, []],
])('with %i MiB free, the writes that continue are %j', async (free, expected) => {
  const world = open()
  world.free = free * MIB
  await world.watch.check()
  const writes = [undefined, 'compaction', 'releases', 'dead-letters', 'cancellations', 'group-log'] as const
  expect(writes.filter((write) => world.watch.shortageFor(write) === undefined)).toEqual(expected)
})

test('below 96 MiB, cancellations may write 8 MiB until that much is free again', async () => {
  const world = open()
  const admittedCount = async (free: number): Promise<number> => {
    world.free = free * MIB
    await world.watch.check()
    const shortages = Array.from({ length: 100 }, () => world.watch.shortageFor('cancellations', MIB))
    return shortages.filter((shortage) => shortage === undefined).length
  }
  const counts = []
  for (const free of [96, 95, 95, 96, 20]) counts.push(await admittedCount(free))
  expect(counts).toEqual([100, 8, 0, 100, 8])
})

test('the writes that continue on a nearly full disk stop at their floor, without a periodic check', async () => {
  const world = open()
  world.free = 100 * MIB
  await world.watch.check()
  world.free = 15 * MIB
  world.clock.advance(50)
  world.watch.written()
  await setImmediate()
  expect(world.watch.shortageFor('cancellations')).toBeDefined()
})

test.each([
  { elsewhere: [1000, 1000], takes: true },
  { elsewhere: [1000, 511], takes: false },
  { elsewhere: [1000, undefined], takes: false },
  { elsewhere: [1000, 1000, 100], takes: false },
  { elsewhere: [1000, 1000, 1000, 100], takes: true },
  { elsewhere: [1000], takes: false },
])('with $elsewhere MiB free elsewhere, a broker on a full disk takes messages: $takes', async (given) => {
  const world = open()
  world.free = 0
  world.elsewhere = given.elsewhere.map((free) => (free === undefined ? undefined : free * MIB))
  await world.watch.check()
  expect(world.watch.shortage === undefined).toBe(given.takes)
})

test('a failed disk measurement keeps the previous state', async () => {
  const world = open()
  world.free = 0
  await world.watch.check()
  world.free = Number.NaN
  await world.watch.check()
  expect(world.watch.shortage).toBeDefined()
  expect(world.changes).toHaveLength(1)
})

test("the reason says when it is the database's disk that is nearly full", async () => {
  const world = open()
  world.user = 'database'
  world.free = 100 * MIB
  await world.watch.check()
  expect(world.watch.shortage).toMatch(/^the disk of the database is nearly full \(100 MiB free\)/)
})

const MISSING = path.join(tmpdir(), 'no', 'such', 'directory')

test("the database's disk counts if it has less space, and is ignored while it cannot be read", async () => {
  const userOf = async (dataDirectory: string, databaseDirectory: string): Promise<string> =>
    (await fullestDisk({ dataDirectory, databaseDirectory })).user
  // The file system of /proc reports no size, so it counts as unlimited.
  expect(await userOf('/proc', tmpdir())).toBe('database')
  expect(await userOf(tmpdir(), '/proc')).toBe('broker')
  expect(await userOf(tmpdir(), MISSING)).toBe('broker')
})

test('a broker does not start with a database directory that does not exist', () => {
  const env = { BROKER_DATA_DIR: '/d', BROKER_DATABASE_URL: 'x' }
  expect(readBrokerConfig({ ...env, BROKER_DATABASE_DIR: tmpdir() }).databaseDirectory).toBe(tmpdir())
  expect(() => readBrokerConfig({ ...env, BROKER_DATABASE_DIR: MISSING })).toThrow(
    /BROKER_DATABASE_DIR: .*ENOENT/,
  )
})
