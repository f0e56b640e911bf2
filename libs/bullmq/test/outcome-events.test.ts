import { expect, test } from '@jest/globals'
import { completionAmong } from '../src/rules/outcome-events.js'

/** Returns the index of the event that ends a wait for job `a`. An event such as `added/b` belongs to another job. */
function indexIn(names: string): number | undefined {
  const events = names.split(' ').map((name, index) => {
    const [event, jobId = 'a'] = name.split('/')
    return { event, index, ...(event !== 'failed:a' && { jobId }) }
  })
  return completionAmong(events, 'a')?.['index'] as number | undefined
}

test.each([
  ['a completed job', 'added active completed removed added/b completed/b', 2],
  ["a job whose producer's events were late", 'active completed added', 1],
  ['the latest job with the id', 'added completed active completed added', 3],
  ['a job that completed after a retry', 'added active failed active completed', 4],
  ['a result that was too large', 'added failed:a completed', 1],
  ['no failed job', 'added completed added failed', undefined],
  ['no job whose id was used again', 'added completed added', undefined],
  ['no job whose id was used again after late events', 'completed added added', undefined],
  ['no job whose successor has started', 'added completed active', undefined],
])('the events give the result of %s', (_name, names, index) => {
  expect(indexIn(names)).toBe(index)
})
