import { expect, test } from '@jest/globals'
import { PartitionState } from '@sluice/partition'
import { type Entry, EntryKind } from '@sluice/raft'
import type { Log } from '../../src/repair/accepted-state.js'
import { onlyParts, partsAt } from '../../src/repair/intact-parts.js'
import { FILLING_ENTRIES, PART_NAMES } from '../copying/filled-partition.js'

const ENTRIES = FILLING_ENTRIES.map((data, i): Entry => ({
  kind: EntryKind.COMMAND,
  index: i + 1,
  term: 1,
  data,
}))
const LOG: Log = {
  compactedIndex: 0,
  lastIndex: ENTRIES.length,
  term: () => 1,
  read: (from, to) => Promise.resolve(ENTRIES.slice(from - 1, to)),
}
const STATES = ENTRIES.map((_, last) => {
  const state = new PartitionState()
  for (const { index, term, data } of ENTRIES.slice(0, last + 1)) state.apply(index, term, data)
  const { storedTickets = [] } = state.drain({ groupId: 1, topic: '', number: 1 })!
  return { ...state.snapshot(), storedTickets }
})

test.each(PART_NAMES)(
  'without %s, the parts that move to another index are as they were there',
  async (lost) => {
    const intact = PART_NAMES.filter((name) => name !== lost)
    for (const from of STATES)
      for (const to of STATES) {
        const { names, state } = (await partsAt(to, onlyParts(from, intact), LOG))!
        const later = from.appliedIndex > to.appliedIndex ? from : to
        expect(names.map((name) => state[name])).toEqual(
          names.map((name) => (name === 'storedTickets' ? later : to)[name]),
        )
      }
  },
)

test('cursors move forward by a replay, and back only past entries that leave them unchanged', async () => {
  const namesAt = async (from: number, to: number, log = LOG) =>
    (await partsAt(STATES.at(to)!, onlyParts(STATES.at(from)!, ['cursors']), log))?.names
  expect([await namesAt(0, -1), await namesAt(3, 0), await namesAt(-1, 0)]).toEqual([
    ['cursors'],
    ['cursors'],
    [],
  ])
  for (const change of [{ compactedIndex: 2 }, { lastIndex: 2 }, { term: () => 2 }])
    expect(await namesAt(0, -1, { ...LOG, ...change })).toBeUndefined()
})
