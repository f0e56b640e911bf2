import { setImmediate as settled } from 'node:timers/promises'
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { EntryKind } from '../../src/core/types.js'
import { WalDiskFullError } from '../../src/wal/errors.js'
import type { Wal } from '../../src/wal/wal.js'
import { append, entry, groupId, openGroup, WalBench } from './fixture.js'
import { SimulatedDisk } from './simulated-disk.js'

const MIB = 1024 * 1024
const SEGMENT_BYTES = 4 * MIB
const SYNC_MS = 3
const PAUSE_MS = 97

const bench = new WalBench()
const onFatal = jest.fn()
let disk: SimulatedDisk
beforeEach(() => {
  jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask'] })
  disk = new SimulatedDisk()
})
afterEach(() => void jest.useRealTimers())

async function open(firstSegmentBytes = SEGMENT_BYTES): Promise<Wal> {
  let nowMs = 0
  disk.fault = (step) => {
    if (step === 'sync') nowMs += SYNC_MS
    return undefined
  }
  const clock = { now: () => 0, monotonic: () => nowMs }
  const wal = await bench.openOn(disk, { segmentBytes: SEGMENT_BYTES, firstSegmentBytes, clock, onFatal })
  await settled()
  return wal
}

function appendEntry(wal: Wal, sizeBytes: number): Promise<void> {
  const index = openGroup(wal, 1).lastIndex + 1
  return append(wal, {
    group: groupId(1),
    entries: [{ ...entry(index, 1, sizeBytes), kind: EntryKind.COMMAND }],
  })
}

/** Returns the MiB of the spare and of the reserve. */
async function filledAfter(ms: number): Promise<number[]> {
  await jest.advanceTimersByTimeAsync(ms)
  await settled()
  const { names } = disk
  const files = [names.get('wal-spare.tmp'), names.get('wal-reserve') ?? names.get('wal-reserve.tmp')]
  return files.map((file) => (file?.current.length ?? 0) / MIB)
}

test('the spare and then the reserve are filled with pauses, while writes continue', async () => {
  const wal = await open()
  await appendEntry(wal, 100)
  expect(await filledAfter(PAUSE_MS - 1)).toEqual([2, 0])
  expect(await filledAfter(1)).toEqual([3, 0])
  expect(await filledAfter(PAUSE_MS)).toEqual([4, 2])
  expect(await filledAfter(2 * PAUSE_MS)).toEqual([4, 4])
  expect([wal.stats().hasReserve, jest.getTimerCount()]).toEqual([true, 0])
})

test.each<[string, (wal: Wal) => unknown]>([
  ['the segment is half full', (wal) => appendEntry(wal, SEGMENT_BYTES / 2)],
  ['the reserve is adjusted', (wal) => wal.adjustReserve()],
])('the pauses end when %s', async (_, act) => {
  await act(await open())
  expect(await filledAfter(0)).toEqual([4, 4])
})

test('a disk with little free space is claimed without a pause', async () => {
  disk.capacityBytes = 60 * SEGMENT_BYTES
  await open()
  expect(await filledAfter(0)).toEqual([4, 4])
})

test('a write that needs the spare waits for no pause, and survives a power cut during the next one', async () => {
  const wal = await open(SEGMENT_BYTES / 2)
  await appendEntry(wal, 0.6 * MIB)
  await appendEntry(wal, 1.5 * MIB)
  expect([wal.stats().segments, (await filledAfter(0))[0]]).toEqual([2, 2])
  disk = disk.crashed()
  expect(openGroup(await open(), 1).lastIndex).toBe(2)
})

test.each([0, 2 * PAUSE_MS])('closing the log after %i ms waits for no pause', async (ms) => {
  const wal = await open()
  await filledAfter(ms)
  expect(jest.getTimerCount()).toBe(1)
  await wal.close()
  expect([disk.openFiles, jest.getTimerCount()]).toEqual([0, 0])
})

test('a full disk is reported during a pause of the reserve', async () => {
  const wal = await open()
  expect(await filledAfter(2 * PAUSE_MS)).toEqual([4, 2])
  disk.fault = (step) => (step === 'write' ? 'ENOSPC' : undefined)
  void appendEntry(wal, 100)
  expect(await filledAfter(0)).toEqual([4, 0])
  expect(onFatal).toHaveBeenCalledWith(expect.any(WalDiskFullError))
})
