import { expect, test } from '@jest/globals'
import { readSpans } from '@sluice/domain'
import { setCompression, type Stores } from '@sluice/persistence'
import { sql } from 'kysely'
import { batchAt, delta, record } from '../delta.js'
import { storeContract } from './store-contract.js'

let stores: Stores
const { onBoth, onPostgres, postgres } = storeContract((empty) => void (stores = empty))

const recordsOf = (count: number, repeats: number) =>
  Array.from({ length: count }, (_, i) => record(`job ${i} `.repeat(repeats)))
const BATCHES = [
  batchAt(0, recordsOf(100, 200)),
  batchAt(100, recordsOf(3, 1)),
  batchAt(103, recordsOf(100, 300), 2),
  batchAt(203, recordsOf(1, 1), 2),
]
/** The spans of the first batch are dense, and those of the second are not. */
const WANTED = [
  { baseOffset: 0, starts: [0, 500, 3000], lengths: [61, 1000, 7] },
  { baseOffset: 103, starts: [0, 150_000], lengths: [61, 4000] },
]
const EXPECTED = new Map([
  [0, readSpans(BATCHES[0]!.bytes, WANTED[0]!)],
  [103, readSpans(BATCHES[2]!.bytes, WANTED[1]!)],
])

/** PostgreSQL stores the batches in two slices. */
async function store(): Promise<void> {
  await stores.partitions.flush([delta({ batches: BATCHES.slice(0, 2) })])
  await stores.postgres?.openSlices({ sliceBytes: 1 }).tidy()
  await stores.partitions.flush([delta({ previousIndex: 1, batches: BATCHES.slice(2) })])
}

onBoth(() => {
  test('spans are read from every slice, and a batch that begins elsewhere is omitted', async () => {
    await store()
    const absent = [204, 500].map((baseOffset) => ({ baseOffset, starts: [0], lengths: [61] }))
    expect(await stores.batches.readSpans(2, [...WANTED, ...absent])).toEqual(EXPECTED)
    expect(await stores.batches.readSpans(3, WANTED)).toEqual(new Map())
  })

  test('each small batch is read once, and large and missing ones are omitted', async () => {
    await store()
    expect(await stores.batches.readSmallBatches(2, [5, 101, 102, 110, 203, 204], 1000)).toEqual(
      [BATCHES[1]!, BATCHES[3]!].map(({ bytes }) => Buffer.from(bytes)),
    )
  })

  test('a database that is older than the last flush returns nothing', async () => {
    await store()
    expect(await stores.batches.readSpans(2, WANTED, 2)).toEqual(EXPECTED)
    expect(await stores.batches.readSpans(2, WANTED, 3)).toEqual(new Map())
    expect(await stores.batches.readSmallBatches(2, [101], 1000, 3)).toEqual([])
  })
})

onPostgres(() => {
  test.each(['pglz', 'off'] as const)('spans are read with the compression %s', async (compression) => {
    await setCompression(postgres().db, compression)
    await store()
    const { rows } =
      await sql`SELECT FROM record_batches WHERE pg_column_compression(bytes) IS NOT NULL`.execute(
        postgres().db,
      )
    expect(rows).toHaveLength(compression === 'off' ? 0 : 2)
    expect(await stores.batches.readSpans(2, WANTED)).toEqual(EXPECTED)
  })

  test('a small batch whose header has another offset than its row is omitted', async () => {
    await store()
    await sql`UPDATE record_batches SET bytes = set_byte(bytes, 7, 101) WHERE base_offset = 100`.execute(
      postgres().db,
    )
    expect(await stores.batches.readSmallBatches(2, [101], 1000)).toEqual([])
  })
})
