import { describe, expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { type HeldBatch, PageCache, PartitionPages } from '../../src/replica/page-cache.js'

/** Batches of `size` messages from offset `from` on, a byte for each message. */
const batches = (from: number, count: number, size = 10): HeldBatch[] =>
  Array.from({ length: count }, (_, i) => ({
    baseOffset: from + i * size,
    lastOffset: from + (i + 1) * size - 1,
    bytes: new Uint8Array(size),
  }))
const ALL = { messagesMax: 1_000_000, bytesMax: 1_000_000 }
const starts = (found: readonly HeldBatch[] | undefined) => found?.map(({ baseOffset }) => baseOffset)

describe('the pages of a partition', () => {
  test('return the batches from the one that contains the offset, within the bounds', async () => {
    const pages = new PartitionPages(new PageCache({ bytesMax: 1000 }))
    expect(pages.read(0, ALL)).toBeUndefined()
    await pages.load(20, () => Promise.resolve(batches(20, 4)))
    expect(pages.read(19, ALL)).toBeUndefined()
    expect(pages.read(60, ALL)).toBeUndefined()
    expect(starts(pages.read(35, ALL))).toEqual([30, 40, 50])
    expect(starts(pages.read(35, { ...ALL, messagesMax: 5 }))).toEqual([30])
    expect(starts(pages.read(35, { ...ALL, messagesMax: 6 }))).toEqual([30, 40])
    expect(starts(pages.read(35, { ...ALL, bytesMax: 1 }))).toEqual([30])
    expect(starts(pages.read(35, { ...ALL, bytesMax: 20 }))).toEqual([30, 40])
  })

  test('are loaded once for concurrent reads', async () => {
    const pages = new PartitionPages(new PageCache({ bytesMax: 1000 }))
    await pages.load(0, () => Promise.resolve(batches(0, 4)))
    let loads = 0
    const load = async (from: number) => {
      loads++
      await Promise.resolve()
      return batches(from, 4)
    }
    await Promise.all([40, 40, 55, 79].map((offset) => pages.load(offset, load)))
    expect(loads).toBe(1)
    expect(pages.read(79, ALL)).toBeDefined()
  })

  test('fail all waiters of a failed load, which the next read retries', async () => {
    const pages = new PartitionPages(new PageCache({ bytesMax: 1000 }))
    const broken = () => Promise.reject(new Error('down'))
    const outcomes = await Promise.allSettled([pages.load(0, broken), pages.load(0, broken)])
    expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected'])
    await pages.load(0, () => Promise.resolve(batches(0, 1)))
    expect(starts(pages.read(0, ALL))).toEqual([0])
  })

  test('name the page to prefetch once a sequential read has passed the middle of a page', async () => {
    const pages = new PartitionPages(new PageCache({ bytesMax: 1000 }))
    await pages.load(0, () => Promise.resolve(batches(0, 4)))
    expect(pages.nextPageAt(39)).toBeUndefined()
    await pages.load(40, () => Promise.resolve(batches(40, 4)))
    expect(pages.nextPageAt(58)).toBeUndefined()
    expect(pages.nextPageAt(59)).toBe(80)
    await pages.load(80, () => Promise.resolve(batches(80, 4)))
    expect(pages.nextPageAt(60)).toBeUndefined()
  })

  test('prefetch as much as was just read, up to a quarter of the cache', async () => {
    const pages = new PartitionPages(new PageCache({ bytesMax: 480 }))
    for (const from of [0, 40, 80, 120]) await pages.load(from, () => Promise.resolve(batches(from, 4)))
    expect(pages.nextPageAt(45, 80)).toBeUndefined()
    expect(pages.nextPageAt(45, 81)).toBe(160)
    await pages.load(160, () => Promise.resolve(batches(160, 4)))
    expect(pages.nextPageAt(45, 1000)).toBeUndefined()
  })

  test('grow during a sequential read, and are small after a seek', async () => {
    const cache = new PageCache({ bytesMax: 32 * 1024 * 1024 })
    const pages = new PartitionPages(cache)
    const KIB = 1024
    expect(pages.pageBytesAt(0)).toBe(64 * KIB)
    await pages.load(0, () => Promise.resolve(batches(0, 1, 100 * KIB)))
    expect(pages.pageBytesAt(100 * KIB)).toBe(400 * KIB)
    await pages.load(100 * KIB, () => Promise.resolve(batches(100 * KIB, 1, 400 * KIB)))
    expect(pages.pageBytesAt(500 * KIB)).toBe(cache.pageBytes)
    expect(pages.pageBytesAt(700 * KIB)).toBe(64 * KIB)
  })

  test('that are closed keep nothing, whatever arrives later', async () => {
    const cache = new PageCache({ bytesMax: 1000 })
    const pages = new PartitionPages(cache)
    await pages.load(0, () => Promise.resolve(batches(0, 4)))
    const late = pages.load(100, () => Promise.resolve(batches(100, 4)))
    pages.close()
    await late
    expect(cache.usedBytes).toBe(0)
    expect(pages.read(0, ALL)).toBeUndefined()
    expect(pages.read(100, ALL)).toBeUndefined()
  })
})

test('a page of one large message also triggers a prefetch', async () => {
  const pages = new PartitionPages(new PageCache({ bytesMax: 1000 }))
  await pages.load(0, () => Promise.resolve(batches(0, 1, 1)))
  await pages.load(1, () => Promise.resolve(batches(1, 1, 1)))
  expect(pages.nextPageAt(1)).toBe(2)
})

test.each([
  [0, 64 * 1024],
  [32 * 1024 * 1024, 1024 * 1024],
  [1024 ** 3, 2 * 1024 * 1024],
])('a cache of %i bytes has pages of %i', (bytesMax, pageBytes) => {
  expect(new PageCache({ bytesMax }).pageBytes).toBe(pageBytes)
})

describe('the memory for pages', () => {
  test('is shared: the page used least recently goes first, and the newest stays however large it is', async () => {
    const cache = new PageCache({ bytesMax: 80 })
    const [one, other] = [new PartitionPages(cache), new PartitionPages(cache)]
    await one.load(0, () => Promise.resolve(batches(0, 4)))
    await other.load(0, () => Promise.resolve(batches(0, 4)))
    one.read(0, ALL)
    await one.load(40, () => Promise.resolve(batches(40, 4)))
    expect(other.read(0, ALL)).toBeUndefined()
    expect(one.read(0, ALL)).toBeDefined()
    await other.load(0, () => Promise.resolve(batches(0, 100)))
    expect(other.read(0, ALL)).toBeDefined()
    expect(cache.usedBytes).toBe(1000)
  })

  test('accounts for exactly the cached pages, without duplicates, however loads overlap', async () => {
    const load = fc.record({ from: fc.nat(40), count: fc.integer({ min: 1, max: 12 }) })
    await fc.assert(
      fc.property(
        fc.array(load, { maxLength: 30 }),
        fc.integer({ min: 1, max: 600 }),
        async (loads, bytesMax) => {
          const cache = new PageCache({ bytesMax })
          const pages = new PartitionPages(cache)
          for (const { from, count } of loads) {
            await pages.load(from * 10, () => Promise.resolve(batches(from * 10, count)))
            expect(pages.read(from * 10, ALL)?.[0]?.baseOffset).toBe(from * 10)
            let held = 0
            for (let offset = 0; offset < 600; offset += 10)
              if (pages.read(offset, ALL)?.[0]?.baseOffset === offset) held += 10
            expect(cache.usedBytes).toBe(held)
          }
        },
      ),
      { seed: 12, numRuns: 200 },
    )
  })
})

describe('the size of pages', () => {
  test('is a whole number for a cache of any size', () => {
    expect(new PageCache({ bytesMax: 10_000_001 }).pageBytes).toBe(312_500)
  })

  test('lets a consumer read many partitions in turn without any batch being loaded twice', async () => {
    const size = 16 * 1024
    const cache = new PageCache({ bytesMax: 16 * 1024 * 1024 })
    const partitions = Array.from({ length: 50 }, () => ({ pages: new PartitionPages(cache), loadedTo: 0 }))
    let loadedAgain = 0
    for (let offset = 0; offset < 70 * size; offset += size)
      for (const partition of partitions) {
        const { pages } = partition
        if (pages.read(offset, ALL) !== undefined) continue
        if (offset < partition.loadedTo) loadedAgain++
        const count = Math.floor(pages.pageBytesAt(offset) / size)
        await pages.load(offset, () => Promise.resolve(batches(offset, count, size)))
        partition.loadedTo = offset + count * size
      }
    expect(loadedAgain).toBe(0)
    for (const { pages } of partitions) pages.close()
    expect(cache.pageBytes).toBe(512 * 1024)
  })
})
