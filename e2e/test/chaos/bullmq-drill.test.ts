import { readFileSync } from 'node:fs'
import { describe, expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import type { AttemptReport, NewJob } from '../../src/drills/bullmq/application/protocol.js'
import { type History, violationsOf } from '../../src/drills/bullmq/contention/invariants.js'
import { contentionOf } from '../../src/drills/bullmq/contention/plan.js'
import { differencesOf } from '../../src/drills/bullmq/differences.js'
import { failureText } from '../../src/drills/bullmq/seeds.js'
import { JobIds } from '../../src/drills/bullmq/sequence/job-ids.js'
import { ageingJobs, backlog, randomCalls } from '../../src/drills/bullmq/sequence/sequences.js'
import type { Step } from '../../src/drills/bullmq/sequence/step.js'
import { TOLERATED, withoutTolerated } from '../../src/drills/bullmq/tolerated.js'

const job = (name: string, opts: NewJob['opts'] = {}): NewJob => ({
  name,
  data: { outcomes: ['complete'] },
  opts,
})

describe('the generators', () => {
  const stepsOf = (hasRetries: boolean): Step[] =>
    [1, 2, 3, 4, 5].flatMap((seed) => randomCalls(new SeededRandom(seed), hasRetries).steps)

  test.each<[string, (random: SeededRandom) => unknown]>([
    ['random calls', (random) => randomCalls(random, false)],
    ['ageing jobs', (random) => ageingJobs(random, [1500])],
    ['a backlog', backlog],
    ['contention', (random) => contentionOf(random, true)],
  ])('draw %s from the seed alone', (_, generate) => {
    const [first, again, other] = [1, 1, 2].map((seed) => JSON.stringify(generate(new SeededRandom(seed))))
    expect([first === again, first === other]).toEqual([true, false])
  })

  test('reach every call within five seeds', () => {
    const calls = [...stepsOf(false), ...stepsOf(true)].map((step) =>
      'call' in step ? `${step.kind}.${step.call[0]}` : step.kind,
    )
    expect([...new Set(calls)].sort().join(' ')).toBe(
      'add clean events hold inspect job.changeDelay job.promote job.remove job.retry job.updateData obliterate page ' +
        'queue.drain queue.pause queue.resume queue.retryJobs release remove reopen work',
    )
  })

  test('give a sequence with retries nothing that depends on the order', () => {
    const dependsOnOrder = (step: Step): boolean =>
      step.kind === 'hold' ||
      step.kind === 'page' ||
      (step.kind === 'clean' && step.limit > 0) ||
      /"(priority|count|removeOnComplete|removeOnFail)":[1-9]/.test(JSON.stringify(step))
    expect([stepsOf(true).some(dependsOnOrder), stepsOf(false).some(dependsOnOrder)]).toEqual([false, true])
  })
})

describe('the comparison', () => {
  const titles = ['Redis', 'Sluice'] as const

  test('names each differing field, and shows a list from its first difference', () => {
    const expected = { counts: { failed: 1500, active: 0 }, list: ['a', 'b', 'c'], job: { state: 'waiting' } }
    const actual = { list: ['a', 'c'], counts: { active: 0, failed: 1000 }, thrown: 'no' }
    expect(differencesOf(expected, actual, titles)).toEqual([
      'counts.failed: Redis 1500, Sluice 1000',
      'list, from index 1: Redis ["b","c"], Sluice ["c"]',
      'job: Redis {"state":"waiting"}, Sluice none',
      'thrown: Redis none, Sluice "no"',
    ])
  })

  test('ignores the order of jobs only in a sequence with retries', () => {
    const differenceCount = (names: string[], hasRetries: boolean): number => {
      const [expected, actual] = [['a', 'b'], names].map((list) =>
        withoutTolerated({ attempts: list, lists: { waiting: list } }, { hasRetries }),
      )
      return differencesOf(expected, actual, titles).length
    }
    expect(differenceCount(['b', 'a'], false)).toBe(2)
    expect(differenceCount(['b', 'a'], true)).toBe(0)
    expect(differenceCount(['b', 'a', 'a'], true)).toBe(2)
  })

  test('tells a deduplicated job from one whose id Redis has generated again after obliterate()', () => {
    const ids = new JobIds()
    ids.record(job('first'), '1')
    ids.record(job('duplicate'), '1')
    expect([ids.idOf('duplicate'), ids.withNames('Job 1 is locked. Missing key for job 1.')]).toEqual([
      '1',
      'Job first is locked. Missing key for job first.',
    ])
    ids.restart()
    ids.record(job('later'), '1')
    expect([ids.jobs, ids.nameOf('1')]).toEqual([['later'], 'later'])
  })

  test('tolerates only differences that have a row in the manual', () => {
    const unlisted = TOLERATED.filter(({ page, row }) => {
      const lines = readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8').split('\n')
      return !lines.some((line) => line.split('|')[1]?.trim() === row)
    })
    expect(unlisted).toEqual([])
  })

  test('prints the seed of a failure, and the command that repeats it', () => {
    expect(
      failureText(3, ['step 2:\n  result'], { checkout: '../old', killLeader: true }).split('\n'),
    ).toEqual([
      'seed 3 (contention) failed',
      '  step 2:',
      '    result',
      '  repeat with: npm run drill -- bullmq --seed 3 --seeds 1 --trace --checkout ../old --kill-leader',
    ])
  })
})

describe('the invariants of concurrent calls', () => {
  const attempt = (name: string, at: number, id = 'x'): AttemptReport[] =>
    (['started', 'ended', 'confirmed'] as const).map((stage, index) => ({
      stage,
      id,
      name,
      attemptsMade: 0,
      at: at + 10 * index,
    }))
  const eventsOf = (jobId: string): History['events'] =>
    ['added', 'completed'].map((event) => ({ event, jobId }))
  /** Two processes have added the same id, and the first one's job has run. */
  const valid: History = {
    adds: ['a', 'b'].map((name) => ({ job: job(name, { jobId: 'x' }), id: 'x' })),
    removals: [],
    attempts: attempt('a', 0),
    events: eventsOf('x'),
    counts: { waiting: 0, prioritized: 0, delayed: 0, active: 0, completed: 1, failed: 0 },
    finished: { completed: ['x'], failed: [] },
    hasKills: false,
  }
  const bothRan = {
    attempts: [...attempt('a', 0), ...attempt('b', 100)],
    events: [...eventsOf('x'), ...eventsOf('x')],
  }
  const stalled = { attempts: [attempt('a', 0)[0]!, ...attempt('a', 100)] }
  const deduplicated = (secondAt: number): Partial<History> => ({
    adds: ['a', 'b'].map((name) => ({ job: job(name, { deduplication: { id: 'key' } }), id: name })),
    attempts: [...attempt('a', 0, 'a'), ...attempt('b', secondAt, 'b')],
    events: [...eventsOf('a'), ...eventsOf('b')],
    counts: { ...valid.counts, completed: 2 },
    finished: { completed: ['a', 'b'], failed: [] },
  })

  test.each<[string, Partial<History>]>([
    ['one job for an id', {}],
    ['a second job after a removal', { ...bothRan, removals: ['x'] }],
    [
      'a repeated attempt and a lost event after a kill',
      { ...stalled, events: valid.events.slice(0, 1), hasKills: true },
    ],
    ['consecutive jobs with one deduplication id', deduplicated(15)],
  ])('accept %s', (_, change) => {
    expect(violationsOf({ ...valid, ...change })).toEqual([])
  })

  test.each<[string, Partial<History>]>([
    ['1 of 1 ids never ran, such as x', { attempts: [], events: [] }],
    ['ran a job that add() did not return them for', { attempts: attempt('c', 0) }],
    ['ran a second job without being removed', bothRan],
    ['ran the same job twice without a stall', stalled],
    [
      'after its worker had reported the outcome',
      { attempts: [...attempt('a', 0), ...attempt('a', 100)], hasKills: true },
    ],
    [
      'counted an attempt that had not failed',
      { attempts: attempt('a', 0).map((report) => ({ ...report, attemptsMade: 1 })) },
    ],
    ['are not listed exactly once', { finished: { completed: ['x', 'x'], failed: [] } }],
    ['under their outcome', { finished: { completed: [], failed: ['x'] } }],
    ['do not have one "added" event', { events: valid.events.slice(1) }],
    ['do not have one event for each outcome', { events: valid.events.slice(0, 1) }],
    ['2 jobs are counted as completed, instead of 1', { counts: { ...valid.counts, completed: 2 } }],
    ['a and b ran together despite key', deduplicated(5)],
  ])('report "%s"', (violation, change) => {
    expect(violationsOf({ ...valid, ...change })).toEqual([expect.stringContaining(violation)])
  })
})
