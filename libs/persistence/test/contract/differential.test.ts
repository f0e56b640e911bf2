import { inspect } from 'node:util'
import { expect, test } from '@jest/globals'
import { messageOf, SeededRandom } from '@sluice/foundation'
import { MetadataState } from '@sluice/metadata'
import { DatabaseView, type Stores } from '@sluice/persistence'
import { MemoryDatabase } from '@sluice/persistence/testing'
import { pick } from './random-entries.js'
import { changeMetadata } from './random-metadata.js'
import { changeOutcomes } from './random-outcomes.js'
import { RandomPartition } from './random-partition.js'
import { changeSchedules } from './random-schedules.js'
import { type Call, recorded } from './recorded-stores.js'
import { storeContract } from './store-contract.js'

const SEEDS = Array.from({ length: Number(process.env['STORE_SEEDS'] ?? 5) }, (_, i) => i + 1)
const STEPS = 60

const { onPostgres, postgres } = storeContract(() => undefined)

async function callsOf(target: Stores, seed: number): Promise<readonly Call[]> {
  const calls: Call[] = []
  const stores = recorded(target, calls)
  const random = new SeededRandom(seed)
  const metadata = new MetadataState()
  const partitions = [2, 3].map((groupId) => new RandomPartition(stores, random, groupId))
  const steps = [
    ...partitions.map((partition) => () => partition.step()),
    () => changeSchedules(stores, random),
    () => changeMetadata(stores, random, metadata),
  ]
  for (let step = 0; step < STEPS; step++) {
    await stores.isUnused()
    await pick(random, steps)()
    await stores.probe()
  }
  await changeOutcomes(stores, random)
  await stores.damage.reread({ groupIds: () => [2, 3] }, { dropsInvalid: true })
  await stores.damage.inspect()
  await stores.damage.inspectSlice(0)
  return calls
}

onPostgres(() => {
  test.each(SEEDS)(
    'random operations have the same results and errors as in memory (seed %i)',
    async (seed) => {
      const expected = await callsOf(postgres().stores, seed)
      const calls = await callsOf(await new MemoryDatabase().open(), seed)
      for (const [at, { method, args, outcome }] of expected.entries())
        try {
          expect(calls[at]?.outcome).toEqual(outcome)
        } catch (cause) {
          throw new Error(`call ${at}, ${method} ${inspect(args)}: ${messageOf(cause)}`, { cause })
        }
      expect(calls).toHaveLength(expected.length)
      const view = await DatabaseView.open(postgres().url)
      await view.hold()
      expect(await view.damage().finally(() => view.close())).toEqual([])
    },
  )
})

test('the seeds call every method that has a comparable result, and join batches', async () => {
  const methods = Object.entries(new MemoryDatabase().stores()).flatMap(([name, member]) =>
    typeof member === 'function' ? name : Object.keys(member as object).map((key) => `${name}.${key}`),
  )
  const calls = await Promise.all(SEEDS.map((seed) => callsOf(new MemoryDatabase().stores(), seed)))
  const parts = calls
    .flat()
    .flatMap(({ method, outcome }) => (method === 'batches.joinedPartsFrom' ? outcome : []))
  expect(parts.length).toBeGreaterThan(0)
  const called = new Set(calls.flat().map(({ method }) => method))
  expect(new Set(methods.filter((method) => !called.has(method)))).toEqual(
    new Set([
      'partitions.batchBytes',
      'damage.isReported',
      'damage.salvage',
      'damage.repairAtStartup',
      'damage.gaps',
      'damage.nextBatchAfter',
      'repairSchema',
      'close',
    ]),
  )
})
