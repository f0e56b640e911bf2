import { setImmediate as settled } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import { SeededRandom } from '@sluice/foundation'
import { afterEach, describe, expect, jest, test } from '@jest/globals'
import { EntryKind } from '../../src/core/types.js'
import { WalDiskFullError } from '../../src/wal/errors.js'
import type { Wal } from '../../src/wal/wal.js'
import { append, entry, groupId, openGroup, WalBench } from './fixture.js'
import { SimulatedDisk } from './simulated-disk.js'

const bench = new WalBench()
afterEach(() => bench.end())
const KIB = 1024
const LARGE = 200 * KIB
let nowMs = 0
const OPTIONS = {
  firstSegmentBytes: 256 * KIB,
  segmentBytes: 512 * KIB,
  clock: { now: () => 0, monotonic: () => nowMs },
}

async function appendEntries(wal: Wal, count: number, sizeBytes: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const index = openGroup(wal, 1).lastIndex + 1
    await append(wal, {
      group: groupId(1),
      entries: [{ ...entry(index, 1, sizeBytes), kind: EntryKind.COMMAND }],
    })
    await settled()
  }
}

function isNewestPreallocated(disk: SimulatedDisk): boolean {
  const newest = [...disk.names.keys()]
    .filter((name) => name.endsWith('.seg'))
    .sort()
    .at(-1)!
  return disk.names.get(newest)!.current.length === OPTIONS.segmentBytes
}

/** Returns a log whose newest segment is a bulk segment with one entry. */
async function underBulkLoad(
  disk: SimulatedDisk,
  onFatal: (error: Error) => void = () => undefined,
): Promise<Wal> {
  const wal = await bench.openOn(disk, { ...OPTIONS, onFatal })
  await appendEntries(wal, 8, LARGE)
  expect(isNewestPreallocated(disk)).toBe(false)
  return wal
}

async function expectLargeEntries(wal: Wal, atLeast: number): Promise<void> {
  const log = openGroup(wal, 1)
  expect(log.lastIndex).toBeGreaterThanOrEqual(atLeast)
  for (const { index, data } of await log.read(1, log.lastIndex, Number.POSITIVE_INFINITY))
    expect(Buffer.compare(data, entry(index, 1, LARGE).data)).toBe(0)
}

test('a bulk load writes no zeros, and keeps the spare and the reserve', async () => {
  const disk = new SimulatedDisk()
  const wal = await underBulkLoad(disk)
  const written = new Set<string>()
  disk.fault = (step, name) => {
    if (step === 'write') written.add(name)
    return undefined
  }
  await appendEntries(wal, 6, LARGE)
  expect(written).toEqual(new Set(['wal-bulk.tmp', 'wal-durable']))
  for (const name of ['wal-spare.tmp', 'wal-reserve'])
    expect(disk.names.get(name)?.current.length).toBe(OPTIONS.segmentBytes)
  await wal.close()
  expect(disk.openFiles).toBe(0)
})

describe('the log returns to preallocated segments', () => {
  test('after many small batches, but not after a few', async () => {
    const disk = new SimulatedDisk()
    const wal = await underBulkLoad(disk)
    await appendEntries(wal, 10, 100)
    expect(isNewestPreallocated(disk)).toBe(false)
    await appendEntries(wal, 30, 100)
    expect(isNewestPreallocated(disk)).toBe(true)
  })

  test('after a pause', async () => {
    const disk = new SimulatedDisk()
    const wal = await underBulkLoad(disk)
    nowMs += 2000
    await appendEntries(wal, 1, 100)
    expect(isNewestPreallocated(disk)).toBe(true)
  })

  test('long before the disk is full', async () => {
    const disk = new SimulatedDisk()
    const wal = await underBulkLoad(disk)
    disk.capacityBytes = 60 * OPTIONS.segmentBytes
    await appendEntries(wal, 3, LARGE)
    expect(isNewestPreallocated(disk)).toBe(true)
  })
})

test('a power cut at any step of a bulk load, or of its end, loses nothing acknowledged', async () => {
  const disk = new SimulatedDisk()
  const wal = await bench.openOn(disk, OPTIONS)
  let acknowledged = 7
  await appendEntries(wal, acknowledged, LARGE)
  const images: SimulatedDisk[] = []
  disk.fault = () => {
    images.push(disk.crashed(), disk.crashed(new SeededRandom(disk.steps)))
    return undefined
  }
  const preallocated = [isNewestPreallocated(disk)]
  for (const pauseMs of [0, 0, 0, 2000]) {
    nowMs += pauseMs
    await appendEntries(wal, 1, LARGE)
    preallocated.push(isNewestPreallocated(disk))
    for (const image of images.splice(0))
      await expectLargeEntries(await bench.openOn(image, OPTIONS), acknowledged)
    await expectLargeEntries(await bench.openOn(disk.crashed(), OPTIONS), ++acknowledged)
  }
  expect(preallocated).toEqual([true, false, false, false, true])
})

test('if another program fills the disk during a bulk load, the log restarts and can be truncated', async () => {
  const disk = new SimulatedDisk()
  const full = Promise.withResolvers<Error>()
  const wal = await underBulkLoad(disk, (error) => full.resolve(error))
  disk.capacityBytes = [...disk.contents().values()].reduce((sum, { length }) => sum + length, KIB)
  expect(await Promise.race([appendEntries(wal, 1, LARGE), full.promise])).toBeInstanceOf(WalDiskFullError)

  const again = disk.killed()
  again.capacityBytes = disk.capacityBytes
  const reopened = await bench.openOn(again, OPTIONS)
  await expectLargeEntries(reopened, 8)
  reopened.compact(groupId(1), 8)
  await appendEntries(reopened, 2, LARGE)
  expect(reopened.stats().hasReserve).toBe(true)
})

test('bulk segments in real files are read back, and continued after a restart', async () => {
  const directory = await bench.directory()
  for (const count of [10, 20]) {
    const wal = await bench.open(directory, { ...OPTIONS, cacheBytesMax: 0 })
    expect(wal.report.tornBytesCut).toBe(0)
    await appendEntries(wal, 10, LARGE)
    await expectLargeEntries(wal, count)
    await wal.close()
  }
})

test('the option crc32 checksums the batches, and must match zlib', async () => {
  const disk = new SimulatedDisk()
  await expect(bench.openOn(disk, { crc32: (bytes) => crc32(bytes) })).rejects.toThrow('crc32 must match')
  const checksum = jest.fn(crc32)
  const wal = await bench.openOn(disk, { crc32: checksum })
  checksum.mockClear()
  await appendEntries(wal, 1, LARGE)
  expect(checksum).toHaveBeenCalledTimes(1)
  await expectLargeEntries(await bench.openOn(disk.crashed()), 1)
})
