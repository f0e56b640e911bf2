import { readdir, stat, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { eventually } from '@sluice/foundation/testing'
import { afterEach, describe, expect, test } from '@jest/globals'
import { type Entry, EntryKind } from '../../src/core/types.js'
import { freeReserveOfFullDisk } from '../../src/wal/disk-reserve.js'
import { WalDiskFullError } from '../../src/wal/errors.js'
import type { Wal } from '../../src/wal/wal.js'
import type { WalOptions } from '../../src/wal/wal-options.js'
import { checkSurvivors, type Run, stateOf } from './crash-run.js'
import { append, describeWal, entries, groupId, openGroup, WalBench } from './fixture.js'
import { SimulatedDisk } from './simulated-disk.js'

const bench = new WalBench()
afterEach(() => bench.end())
const RESERVE = 'wal-reserve'
const SEGMENT_BYTES = 1024

async function reserveMade(wal: Wal): Promise<void> {
  await eventually(() => expect(wal.stats().hasReserve).toBe(true))
}

describe('the reserve', () => {
  test('is a file of one segment, made when the log is opened and kept when it is closed', async () => {
    const directory = await bench.directory()
    let wal = await bench.open(directory)
    await reserveMade(wal)
    const size = async (): Promise<number> => (await stat(join(directory, RESERVE))).size
    expect(await size()).toBe(4096)
    await wal.close()
    expect(await size()).toBe(4096)
    // A reserve that is too small is recreated.
    await truncate(join(directory, RESERVE), 100)
    wal = await bench.open(directory)
    await reserveMade(wal)
    expect(await size()).toBe(4096)
    expect((await readdir(directory)).filter((name) => name.startsWith(RESERVE))).toEqual([RESERVE])
  })

  test('never takes the next segment’s space, and is created once segments are deleted', async () => {
    const disk = new SimulatedDisk()
    disk.capacityBytes = 5 * SEGMENT_BYTES
    const wal = await bench.openOn(disk)
    await reserveMade(wal)
    openGroup(wal, 1)
    await append(wal, { group: groupId(1), entries: entries(1, 1, 1, 700) })
    await append(wal, { group: groupId(1), entries: entries(2, 2, 1, 700) })
    await wal.close()
    const full = SimulatedDisk.of([...disk.contents()].filter(([name]) => name !== RESERVE))
    full.capacityBytes = 4 * SEGMENT_BYTES
    const again = await bench.openOn(full)
    await append(again)
    await new Promise((resolve) => setImmediate(resolve))
    expect(again.stats().hasReserve).toBe(false)
    full.capacityBytes = 6 * SEGMENT_BYTES
    again.compact(groupId(1), 2)
    await append(again)
    await append(again)
    await reserveMade(again)
    expect(full.names.get(RESERVE)!.current).toHaveLength(SEGMENT_BYTES)
    await again.close()
  })

  test('that cannot be finished leaves nothing behind, and the log continues', async () => {
    for (const step of ['write', 'sync', 'rename'] as const) {
      const disk = new SimulatedDisk()
      disk.fault = (asked, name) => (asked === step && name.startsWith(RESERVE) ? 'ENOSPC' : undefined)
      const errors: Error[] = []
      const wal = await bench.openOn(disk, { onFatal: (error) => errors.push(error) })
      openGroup(wal, 1)
      for (let i = 1; i <= 5; i++) await append(wal, { group: groupId(1), entries: entries(i, i, 1, 700) })
      expect(errors).toEqual([])
      expect(wal.stats().hasReserve).toBe(false)
      expect(disk.names.has(RESERVE)).toBe(false)
      await wal.close()
    }
  })

  test('is deleted before a full disk is reported, because the process may then exit', async () => {
    const disk = new SimulatedDisk()
    const failed = Promise.withResolvers<Error>()
    const seen: boolean[] = []
    const wal = await bench.openOn(disk, {
      onFatal: (error) => {
        seen.push(disk.names.has(RESERVE), wal.stats().hasReserve)
        failed.resolve(error)
      },
    })
    await reserveMade(wal)
    openGroup(wal, 1)
    disk.fault = (step) => (step === 'write' ? 'ENOSPC' : undefined)
    let isAcknowledged = false
    wal.append([{ group: groupId(1), entries: entries(1, 1, 1) }], () => {
      isAcknowledged = true
    })
    const error = await failed.promise
    expect(error).toBeInstanceOf(WalDiskFullError)
    expect(seen).toEqual([false, false])
    expect(() => {
      wal.append([], () => undefined)
    }).toThrow(error)
    expect(() => {
      wal.removeGroup(groupId(1))
    }).toThrow(error)
    await wal.close()
    expect(isAcknowledged).toBe(false)
  })

  test('is deleted while something else needs its space, and recreated afterwards', async () => {
    const disk = new SimulatedDisk()
    let mayReserve = true
    const wal = await bench.openOn(disk, { mayReserve: () => mayReserve })
    await reserveMade(wal)
    mayReserve = false
    wal.adjustReserve()
    await eventually(() => expect(wal.stats().hasReserve).toBe(false))
    expect([...disk.names.keys()].filter((name) => name.startsWith(RESERVE))).toEqual([])
    // Deleted segments free space too, which the reserve must not take yet.
    openGroup(wal, 1)
    for (let i = 1; i <= 5; i++) await append(wal, { group: groupId(1), entries: entries(i, i, 1, 700) })
    wal.compact(groupId(1), 5)
    await append(wal)
    await eventually(() => expect(wal.stats().segments).toBeLessThan(3))
    expect(disk.names.has(RESERVE)).toBe(false)
    mayReserve = true
    wal.adjustReserve()
    await reserveMade(wal)
    expect(disk.names.has(RESERVE)).toBe(true)
    await wal.close()
  })

  test('of a log that is not open is removed when its disk is nearly full, and only then', async () => {
    const directory = await bench.directory()
    const reserve = join(directory, RESERVE)
    await freeReserveOfFullDisk(join(directory, 'absent'))
    await writeFile(reserve, 'x')
    await writeFile(`${reserve}.tmp`, 'x')
    await freeReserveOfFullDisk(directory)
    expect(await readdir(directory)).toEqual([RESERVE])
    // A sparse file, larger than the free space of any test disk.
    await truncate(reserve, 2 ** 40)
    await freeReserveOfFullDisk(directory)
    expect(await readdir(directory)).toEqual([])
  })

  test('stays when the disk fails in another way', async () => {
    const disk = new SimulatedDisk()
    const failed = Promise.withResolvers<Error>()
    const wal = await bench.openOn(disk, { onFatal: (error) => failed.resolve(error) })
    await reserveMade(wal)
    disk.fault = (step) => (step === 'sync' ? 'EIO' : undefined)
    wal.append([], () => undefined)
    await failed.promise
    await wal.close()
    expect(disk.names.has(RESERVE)).toBe(true)
  })
})

test('a full disk at startup frees the reserve, and is reported', async () => {
  const disk = new SimulatedDisk()
  const wal = await bench.openOn(disk)
  await reserveMade(wal)
  openGroup(wal, 1)
  await append(wal, { group: groupId(1), entries: entries(1, 1, 1) })
  await wal.close()
  const full = disk.crashed()
  full.fault = (step) => (step === 'write' ? 'ENOSPC' : undefined)
  await expect(bench.openOn(full)).rejects.toThrow(WalDiskFullError)
  expect(full.names.has(RESERVE)).toBe(false)
  expect(full.openFiles).toBe(0)
})

describe.each([
  ['of one size', { segmentBytes: SEGMENT_BYTES }, 8, 13 * SEGMENT_BYTES],
  [
    'that grow',
    { firstSegmentBytes: SEGMENT_BYTES, segmentBytes: 4 * SEGMENT_BYTES },
    36,
    24 * SEGMENT_BYTES,
  ],
])('on a disk of any size, with segments %s', (_, sizes, appends, largestDiskBytes) => {
  function command(index: number, term: number): Entry {
    return { index, term, kind: EntryKind.COMMAND, data: Buffer.alloc(350, index) }
  }

  interface Filled {
    readonly failure: Error | undefined
    /** There was a reserve when the last append began. */
    readonly hadReserve: boolean
  }

  /** Appends until the disk is full or all is done; compacts nothing. */
  async function fill(disk: SimulatedDisk, run: Run): Promise<Filled> {
    const failed = Promise.withResolvers<Error>()
    const options: Partial<WalOptions> = { ...sizes, onFatal: (error) => failed.resolve(error) }
    const wal = await bench.openOn(disk, options).catch((error: unknown) => error as Error)
    if (wal instanceof Error) return { failure: wal, hadReserve: false }
    openGroup(wal, 1)
    let hadReserve = false
    for (let i = 1; i <= appends; i++) {
      hadReserve = disk.names.has(RESERVE)
      const state = run.states.length
      const done = append(wal, { group: groupId(1), entries: [command(i, 1)] })
      run.states.push(JSON.stringify(await describeWal(wal)))
      const failure = await Promise.race([done, failed.promise])
      if (failure instanceof Error) {
        await wal.close()
        return { failure, hadReserve }
      }
      run.acknowledged = state
    }
    await wal.close()
    return { failure: undefined, hadReserve }
  }

  /** Truncates the whole log, then keeps writing for a long time. */
  async function truncateAndKeepWriting(disk: SimulatedDisk): Promise<void> {
    const failed = Promise.withResolvers<Error>()
    const wal = await bench.openOn(disk, { ...sizes, onFatal: (error) => failed.resolve(error) })
    const log = wal.group(groupId(1))!
    for (let i = 0; i < 12; i++) {
      wal.compact(groupId(1), log.lastIndex)
      const next = log.lastIndex + 1
      const done = append(wal, { group: groupId(1), entries: [command(next, 2)] })
      expect(await Promise.race([done, failed.promise])).toBeUndefined()
      await new Promise((resolve) => setImmediate(resolve)) // old segments go
    }
    const state = await stateOf(wal)
    await wal.close()
    expect(await stateOf(await bench.openOn(disk.crashed()))).toBe(state)
  }

  test('the log ends when there is no room, keeps what was acknowledged, and can be compacted then', async () => {
    const outcomes = { done: 0, full: 0, compacted: 0 }
    for (let capacityBytes = 256; capacityBytes <= largestDiskBytes; capacityBytes += 128) {
      const disk = new SimulatedDisk()
      disk.capacityBytes = capacityBytes
      const run: Run = { states: ['[]'], acknowledged: 0, order: [] }
      const { failure, hadReserve } = await fill(disk, run)
      await checkSurvivors(disk.crashed(), run)
      if (failure === undefined) {
        outcomes.done += 1
        continue
      }
      outcomes.full += 1
      expect(failure).toBeInstanceOf(WalDiskFullError)
      expect(disk.names.has(RESERVE)).toBe(false)
      if (!hadReserve) continue
      const again = disk.crashed()
      again.capacityBytes = capacityBytes
      await truncateAndKeepWriting(again)
      outcomes.compacted += 1
    }
    expect(outcomes.done).toBeGreaterThan(5)
    expect(outcomes.full).toBeGreaterThan(20)
    expect(outcomes.compacted).toBeGreaterThan(10)
  })
})
