import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { type OutcomePage, PAGE_OFFSETS } from '../src/consumer/outcome-line.js'
import { FAILURE_MARKS } from '../src/outcomes/failure-marks.js'
import { OutcomePages } from '../src/outcomes/outcome-pages.js'

const END = 12 * PAGE_OFFSETS
const OFFSETS = Array.from({ length: END }, (_, offset) => offset)

test('discarded pages join into one run in any order, and a kept job splits it', () => {
  const pages = new OutcomePages()
  const discard = (offset: number) =>
    pages.changeMarks(offset, offset + 1, (marks) => marks.discard(offset, offset + 1))
  for (const offset of OFFSETS.map((one) => (one * 7) % END)) if (offset !== 100) discard(offset)
  expect([pages.count, pages.marks!.nextUnended(0), pages.marks!.nextUnended(101)]).toEqual([3, 100, END])

  const earlier = pages.marks!.copy()
  discard(100)

  expect(pages.all()).toEqual([
    { from: 0, text: '0', marks: { discarded: -1, dropped: 0, claimed: 0, runEnd: END } },
  ])
  expect([pages.marks!.firstAddedSince(earlier, END), earlier.pageCount]).toEqual([100, 3])
})

test.each([1, 2, 3])(
  'seed %i: the marks match plain sets, and so do the rows that their changes store',
  (seed) => {
    const random = new SeededRandom(seed)
    const pages = new OutcomePages()
    const sets = { discarded: new Set<number>(), dropped: new Set<number>(), claimed: new Set<number>() }
    const rows = new Map<number, OutcomePage>()
    let runCount = 0
    for (let step = 0; step < 150; step++) {
      const from = random.below(END)
      const to = Math.min(from + 1 + random.below(5 * PAGE_OFFSETS), END)
      const mark = FAILURE_MARKS[random.below(FAILURE_MARKS.length)]!
      const roll = random.below(10)
      if (roll < 5) {
        pages.changeMarks(from, to, (marks) => marks.discard(from, to))
        for (const offset of OFFSETS.slice(from, to)) sets.discarded.add(offset)
      } else if (roll < 8) {
        const only = roll === 5 ? [mark] : FAILURE_MARKS
        pages.changeMarks(from, to, (marks) => marks.delete(from, to, only))
        for (const one of only) for (const offset of OFFSETS.slice(from, to)) sets[one].delete(offset)
      } else if (roll === 8) {
        pages.changeMarks(from, from + 1, (marks) => marks.add(from, mark))
        sets[mark].add(from)
      } else pages.addCancelled(from)

      for (const page of pages.takeChanges())
        if (page.text === '') rows.delete(page.from)
        else rows.set(page.from, page)
      const loaded = new OutcomePages()
      loaded.load([...rows.values()].sort((a, b) => a.from - b.from))
      expect([loaded.all(), pages.count]).toEqual([pages.all(), rows.size])
      const { marks } = pages
      if (marks === undefined) continue
      const hasEnded = (offset: number) => sets.discarded.has(offset) || sets.dropped.has(offset)
      expect(OFFSETS.filter((offset) => marks.has(offset, mark) !== sets[mark].has(offset))).toEqual([])
      expect([marks.countEnded(from, to), marks.nextUnended(from)]).toEqual([
        OFFSETS.slice(from, to).filter(hasEnded).length,
        OFFSETS.slice(from).find((offset) => !hasEnded(offset)) ?? END,
      ])
      runCount += marks.pages().filter(({ runEnd }) => runEnd !== undefined).length
    }
    expect(runCount).toBeGreaterThan(20)
  },
)
