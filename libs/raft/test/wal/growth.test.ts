import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { eventually } from '@sluice/foundation/testing'
import { afterEach, describe, expect, test } from '@jest/globals'
import { WalDiskFullError } from '../../src/wal/errors.js'
import type { Wal } from '../../src/wal/wal.js'
import { stateOf } from './crash-run.js'
import { append, entries, groupId, openGroup, WalBench } from './fixture.js'
import { SimulatedDisk } from './simulated-disk.js'

const bench = new WalBench()
afterEach(() => bench.end())
const KIB = 1024
const MIB = 1024 * KIB
const GROWING = { firstSegmentBytes: KIB, segmentBytes: 16 * KIB }
const RESERVE = 'wal-reserve'
const SPARE = 'wal-spare.tmp'

/** The simulated disk works in microtasks, so its background work is over after one turn of the event loop. */
function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

function appendEntry(wal: Wal, sizeBytes = 300): Promise<void> {
  const index = openGroup(wal, 1).lastIndex + 1
  return append(wal, { group: groupId(1), entries: entries(index, index, 1, sizeBytes) })
}

async function fillTo(wal: Wal, segments: number): Promise<void> {
  while (wal.stats().segments < segments) {
    await appendEntry(wal)
    await settled()
  }
}

/** File sizes in KiB. */
function sizesOn(disk: SimulatedDisk): { segments: number[]; spare: number; reserve: number } {
  const sizeOf = (name: string): number => (disk.names.get(name)?.current.length ?? 0) / KIB
  const segments = [...disk.names.keys()].filter((name) => name.endsWith('.seg')).sort()
  return { segments: segments.map(sizeOf), spare: sizeOf(SPARE), reserve: sizeOf(RESERVE) }
}

test('an empty log with the default sizes takes 5 MiB', async () => {
  const directory = await bench.directory()
  const wal = await bench.open(directory, { segmentBytes: 64 * MIB })
  await eventually(() => expect(wal.stats().hasReserve).toBe(true))
  let total = 0
  for (const name of await readdir(directory)) total += (await stat(join(directory, name))).size
  expect(Math.floor(total / MIB)).toBe(5)
})

test('a group pins the full segments from its oldest entry on', async () => {
  const wal = await bench.openOn(new SimulatedDisk(), GROWING)
  await fillTo(wal, 4)
  expect(wal.pinnedBytes(groupId(1))).toBe((1 + 2 + 4) * KIB)
  await appendEntry(wal)
  const { lastIndex } = openGroup(wal, 1)
  wal.compact(groupId(1), lastIndex - 1)
  expect(wal.pinnedBytes(groupId(1))).toBe(0)
  wal.compact(groupId(1), lastIndex)
  expect(wal.pinnedBytes(groupId(1))).toBe(0)
})

test('segments double up to segmentBytes, and the spare and the reserve follow', async () => {
  const disk = new SimulatedDisk()
  const wal = await bench.openOn(disk, { ...GROWING, segmentBytes: 12 * KIB })
  await fillTo(wal, 2)
  expect(sizesOn(disk)).toEqual({ segments: [1, 2], spare: 4, reserve: 4 })
  await fillTo(wal, 6)
  expect(sizesOn(disk)).toEqual({ segments: [1, 2, 4, 8, 12, 12], spare: 12, reserve: 12 })
  expect(wal.stats().diskBytes).toBe(39 * KIB)
  wal.compact(groupId(1), openGroup(wal, 1).lastIndex)
  await append(wal)
  await settled()
  expect(wal.stats().diskBytes).toBe(12 * KIB)
})

test('a burst that is many segments ahead of the disk fills the same segments', async () => {
  const disk = new SimulatedDisk()
  const wal = await bench.openOn(disk, GROWING)
  await Promise.all(Array.from({ length: 120 }, () => appendEntry(wal)))
  expect(sizesOn(disk).segments).toEqual([1, 2, 4, 8, 16, 16])
})

test('a batch that is larger than its segment extends the file, and is counted and recovered', async () => {
  const disk = new SimulatedDisk()
  const wal = await bench.openOn(disk, GROWING)
  for (const sizeBytes of [5 * KIB, 40 * KIB, 300]) {
    await appendEntry(wal, sizeBytes)
    const { segments } = sizesOn(disk)
    expect(wal.stats().diskBytes).toBe(segments.reduce((sum, size) => sum + size) * KIB)
    const reopened = await bench.openOn(disk.crashed(), GROWING)
    expect(await stateOf(reopened)).toBe(await stateOf(wal))
    expect(reopened.stats().diskBytes).toBe(wal.stats().diskBytes)
  }
})

describe('after a restart', () => {
  test('the files keep their sizes, and growth resumes where it was', async () => {
    const disk = new SimulatedDisk()
    let wal = await bench.openOn(disk, GROWING)
    await fillTo(wal, 3)
    for (let restart = 0; restart < 3; restart++) {
      await wal.close()
      wal = await bench.openOn(disk, GROWING)
      await appendEntry(wal)
      await settled()
      expect(sizesOn(disk)).toEqual({ segments: [1, 2, 4], spare: 8, reserve: 8 })
    }
    await fillTo(wal, 5)
    expect(sizesOn(disk).segments).toEqual([1, 2, 4, 8, 16])
  })

  test('a log that started with full-size segments keeps them, and fills the one that it has', async () => {
    const disk = new SimulatedDisk()
    await (await bench.openOn(disk, { segmentBytes: 16 * KIB })).close()
    const wal = await bench.openOn(disk, GROWING)
    await fillTo(wal, 2)
    expect(sizesOn(disk)).toEqual({ segments: [16, 16], spare: 16, reserve: 16 })
    expect(wal.stats().bytes).toBeGreaterThan(15 * KIB)
  })

  test('a lower segmentBytes applies at once', async () => {
    const disk = new SimulatedDisk()
    const first = await bench.openOn(disk, GROWING)
    await fillTo(first, 4)
    await first.close()
    await fillTo(await bench.openOn(disk, { ...GROWING, segmentBytes: 2 * KIB }), 5)
    expect(sizesOn(disk)).toMatchObject({ segments: [1, 2, 4, 8, 2], spare: 2 })
  })
})

describe('on a disk with little free space', () => {
  /** Appends and truncates the log for many segments. */
  async function churn(wal: Wal, failed: Promise<Error>): Promise<void> {
    for (let i = 0; i < 150; i++) {
      wal.compact(groupId(1), openGroup(wal, 1).lastIndex)
      expect(await Promise.race([appendEntry(wal), failed])).toBeUndefined()
      await settled()
    }
  }

  test('segments stop growing, and resume when there is space', async () => {
    const disk = new SimulatedDisk()
    disk.capacityBytes = 24 * KIB
    const failed = Promise.withResolvers<Error>()
    const wal = await bench.openOn(disk, { ...GROWING, onFatal: (error) => failed.resolve(error) })
    await churn(wal, failed.promise)
    expect(sizesOn(disk)).toMatchObject({ spare: 4, reserve: 4 })
    disk.capacityBytes = Number.POSITIVE_INFINITY
    await churn(wal, failed.promise)
    expect(sizesOn(disk)).toMatchObject({ spare: 16, reserve: 16 })
  })

  test('a reserve that could not grow stays, and is enough to recover and to truncate the log', async () => {
    const disk = new SimulatedDisk()
    const full = Promise.withResolvers<Error>()
    const wal = await bench.openOn(disk, { ...GROWING, onFatal: (error) => full.resolve(error) })
    await settled()
    disk.fault = (step, name) => (step === 'write' && name.startsWith(RESERVE) ? 'ENOSPC' : undefined)
    await fillTo(wal, 3)
    expect(sizesOn(disk)).toEqual({ segments: [1, 2, 4], spare: 8, reserve: 2 })
    // Another program takes the rest of the disk.
    disk.capacityBytes = [...disk.contents().values()].reduce((sum, { length }) => sum + length, 0)
    let failure: unknown
    while (failure === undefined) failure = await Promise.race([appendEntry(wal), full.promise])
    expect(failure).toBeInstanceOf(WalDiskFullError)

    const again = disk.crashed()
    again.capacityBytes = disk.capacityBytes
    const failed = Promise.withResolvers<Error>()
    const reopened = await bench.openOn(again, { ...GROWING, onFatal: (error) => failed.resolve(error) })
    await churn(reopened, failed.promise)
    expect(reopened.stats().hasReserve).toBe(true)
  })
})

test('segments grow on a file system that cannot report its free space', async () => {
  const disk = new SimulatedDisk()
  disk.freeBytes = () => Promise.reject(new Error('statfs is not supported'))
  await fillTo(await bench.openOn(disk, GROWING), 3)
  expect(sizesOn(disk).segments).toEqual([1, 2, 4])
})
