import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { PackedRows, type Packing } from '../src/state/packed-rows.js'
import { healthPacking, registrationPacking } from '../src/state/row-packings.js'

const id = fc.oneof(fc.nat(5), fc.integer({ min: 253, max: 258 }), fc.nat(3000), fc.constant(2 ** 40))
const time = fc.maxSafeNat()
const reason = fc.oneof(
  fc.constantFrom('registered', 'silent for 007 ms', 'silent for 1.5 ms', ''),
  time.map((ms) => `silent for ${ms} ms`),
)
const status = fc.constantFrom('alive', 'dead')
const hosts = fc.subarray(['127.0.0.1', '::1'])

type Row = { readonly id: number }

test.each<[string, () => Packing<Row, unknown>, fc.Arbitrary<Row>]>([
  [
    'registrations',
    registrationPacking,
    fc.record({ id, topic: fc.constantFrom('a', 'b'), hosts, createdAt: time }),
  ],
  [
    'health records',
    () => healthPacking('producer'),
    fc.record({ type: fc.constant('producer'), id, lastSeenAt: time, status, since: time, reason }),
  ],
])('packed %s behave like a sorted map, and their snapshots never change', async (_name, packing, row) => {
  const steps = fc.array(fc.tuple(fc.oneof(row, id), id, fc.boolean()), { minLength: 40, maxLength: 60 })
  await fc.assert(
    fc.property(steps, (changes) => {
      const [rows, model] = [new PackedRows(packing()), new Map<number, Row>()]
      const [snapshots, expected]: [Iterable<Row>[], Row[][]] = [[], []]
      for (const [change, probe, isSnapshot] of changes) {
        if (typeof change === 'number') for (const table of [rows, model]) table.delete(change)
        else {
          rows.put(change)
          model.set(change.id, change)
        }
        const sorted = [...model.values()].sort((a, b) => a.id - b.id)
        expect(JSON.stringify([rows.size, rows.get(probe), [...rows.values()]])).toBe(
          JSON.stringify([model.size, model.get(probe), sorted]),
        )
        if (!isSnapshot) continue
        snapshots.push(rows.snapshot())
        expected.push(sorted)
      }
      expect(JSON.stringify(snapshots.map((snapshot) => [...snapshot]))).toBe(JSON.stringify(expected))
    }),
    { seed: 44, numRuns: 100 },
  )
})
