import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { byRank, PRIORITY_KEY, PriorityIndex, type Rank } from '../src/consumer/priority-index.js'

test.each([1, 3, 1000])('the lists yield jobs with %i priorities in the order of a sort', (distinctCount) => {
  const random = new SeededRandom(distinctCount)
  const index = new PriorityIndex()
  const jobs: Rank[] = []
  for (let from = 0; from < 400; from += 10) {
    const offsets = Array.from({ length: 1 + random.below(10) }, (_, i) => from + i)
    const priorities = offsets.map(() => random.below(distinctCount) - 1)
    index.addList({ state: 'blocked', from, key: PRIORITY_KEY, offsets, priorities })
    jobs.push(...offsets.map((offset, i) => ({ priority: priorities[i]!, offset })))
  }
  jobs.sort(byRank)
  for (let count = 0; count <= jobs.length + 1; count++) {
    expect(index.listed(count)).toEqual(jobs.slice(0, count))
    expect(index.listed(100, jobs[count])).toEqual(jobs.slice(0, Math.min(count, 100)))
  }
})
