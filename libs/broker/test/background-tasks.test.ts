import { afterEach, expect, jest, test } from '@jest/globals'
import { BrokerError } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import { type Logger, pino } from 'pino'
import { type BackgroundTask, BackgroundTasks } from '../src/background-tasks.js'

interface Line {
  readonly level: number
  readonly task: string
}

let tasks: BackgroundTasks | undefined

afterEach(async () => {
  await tasks?.stop()
  jest.useRealTimers()
})

function tasksOf(
  list: readonly BackgroundTask[],
  logger: Logger = pino({ level: 'silent' }),
): BackgroundTasks {
  tasks = new BackgroundTasks(list, logger)
  return tasks
}

test('a task repeats, one run at a time, until it is stopped', async () => {
  let rounds = 0
  let inFlight = 0
  let most = 0
  const run = async (): Promise<void> => {
    most = Math.max(most, ++inFlight)
    await new Promise((resolve) => setImmediate(resolve))
    rounds++
    inFlight--
  }
  const one = tasksOf([{ name: 'task', everyMs: 1, run }])
  one.start()
  one.start()
  await eventually(() => expect(rounds).toBeGreaterThan(3))
  await one.stop()
  const stopped = rounds
  await one.stop()
  await new Promise((resolve) => setTimeout(resolve, 20))
  expect({ rounds, inFlight, most }).toEqual({ rounds: stopped, inFlight: 0, most: 1 })
})

test('a task that is woken runs at once, or once more after its current run, and never after the stop', async () => {
  const wakes: (() => void)[] = []
  const first = Promise.withResolvers<undefined>()
  let runs = 0
  const run = (): Promise<void> | undefined => (++runs === 1 ? first.promise : undefined)
  const one = tasksOf([{ name: 'task', everyMs: 3_600_000, wakesOn: (wake) => wakes.push(wake), run }])
  one.start()
  const wake = async (): Promise<number> => {
    wakes[0]!()
    await new Promise((resolve) => setImmediate(resolve))
    return runs
  }
  expect([await wake(), await wake(), await wake()]).toEqual([1, 1, 1])
  first.resolve(undefined)
  await new Promise((resolve) => setImmediate(resolve))
  expect(runs).toBe(2)
  await one.stop()
  expect(await wake()).toBe(2)
})

test('a task can run immediately, before its first interval', async () => {
  const rounds = { now: 0, later: 0 }
  const count = (name: keyof typeof rounds): void => {
    rounds[name]++
  }
  const one = tasksOf([
    { name: 'now', everyMs: 60_000, runsImmediately: true, run: () => count('now') },
    { name: 'later', everyMs: 60_000, run: () => count('later') },
  ])
  one.start()
  one.start()
  expect(rounds).toEqual({ now: 1, later: 0 })
  await one.stop()
  expect(rounds).toEqual({ now: 1, later: 0 })
})

test('an idle task runs every two seconds, and a busy one at every interval', () => {
  jest.useFakeTimers()
  const idle = jest.fn<() => void>()
  const busy = jest.fn<() => void>()
  tasksOf([
    { name: 'idle', everyMs: 20, isIdle: () => true, run: idle },
    { name: 'busy', everyMs: 20, isIdle: () => false, run: busy },
  ]).start()
  jest.advanceTimersByTime(6000)
  expect([idle.mock.calls.length, busy.mock.calls.length]).toEqual([3, 300])
})

test('an idle task keeps that pace while its ticks are skipped', () => {
  jest.useFakeTimers()
  const runsMs: number[] = []
  tasksOf([
    { name: 'idle', everyMs: 20, isIdle: () => true, run: () => void runsMs.push(performance.now()) },
  ]).start()
  while (runsMs.length < 3) jest.advanceTimersToNextTimer()
  expect(runsMs.map((ms) => ms - runsMs[0]!)).toEqual([0, 2000, 4000])
})

test('rare tasks keep their intervals, but do not coincide within a broker or across brokers', async () => {
  jest.useFakeTimers()
  const runsMs: number[][] = []
  const brokers = [1, 2, 3].map((brokerId) => {
    const list = ['messages', 'outcomes', 'state'].map((name) => {
      const own: number[] = []
      runsMs.push(own)
      return { name, everyMs: 60_000, run: () => void own.push(performance.now()) }
    })
    const broker = tasksOf(list)
    broker.start(brokerId)
    return broker
  })
  jest.advanceTimersByTime(240_000)
  await Promise.all(brokers.map((broker) => broker.stop()))
  expect(runsMs.map((own) => [own[1]! - own[0]! <= 60_000, own[2]! - own[1]!])).toEqual(
    Array(9).fill([true, 60_000]),
  )
  expect(new Set(runsMs.map((own) => own[1])).size).toBe(9)
})

test('a failing or hanging task does not block the others', async () => {
  const rounds = { failing: 0, working: 0 }
  const hanging = Promise.withResolvers<undefined>()
  tasksOf([
    {
      name: 'failing',
      everyMs: 1,
      run: () => {
        rounds.failing++
        throw new Error('it never works')
      },
    },
    { name: 'hanging', everyMs: 1, runsImmediately: true, run: () => hanging.promise },
    {
      name: 'working',
      everyMs: 1,
      run: () => {
        rounds.working++
      },
    },
  ]).start()
  await eventually(() => expect(Math.min(rounds.failing, rounds.working)).toBeGreaterThan(3))
  hanging.resolve(undefined)
})

test('an unexpected failure is logged as a warning once, until the task succeeds', async () => {
  const lines: Line[] = []
  const logger = pino({ level: 'debug' }, { write: (line: string) => lines.push(JSON.parse(line) as Line) })
  const outcomes = [
    new Error('a'),
    new Error('b'),
    undefined,
    new Error('c'),
    new BrokerError('NO_QUORUM', 'd'),
  ]
  let round = 0
  tasksOf(
    [
      {
        name: 'unlucky',
        everyMs: 1,
        run: () => {
          const outcome = outcomes[round++]
          if (outcome !== undefined) throw outcome
        },
      },
      {
        name: 'without a leader',
        everyMs: 60_000,
        runsImmediately: true,
        run: () => Promise.reject(new BrokerError('NO_QUORUM', 'the metadata has no leader yet')),
      },
    ],
    logger,
  ).start()
  await eventually(() => expect(round).toBeGreaterThan(outcomes.length))
  const levelsOf = (name: string): readonly number[] =>
    lines.filter(({ task }) => task === name).map(({ level }) => level)
  expect(levelsOf('unlucky')).toEqual([40, 20, 40, 20])
  expect(levelsOf('without a leader')).toEqual([20])
})

test('stopping aborts the run in progress, and waits for it', async () => {
  const begun = Promise.withResolvers<AbortSignal>()
  const ended = Promise.withResolvers<undefined>()
  const one = tasksOf([
    {
      name: 'slow',
      everyMs: 0,
      run: async (signal) => {
        begun.resolve(signal)
        await ended.promise
      },
    },
  ])
  one.start()
  const signal = await begun.promise
  let isStopped = false
  const stopped = one.stop().then(() => (isStopped = true))
  await new Promise((resolve) => setImmediate(resolve))
  expect({ isStopped, aborted: signal.aborted }).toEqual({ isStopped: false, aborted: true })
  ended.resolve(undefined)
  await stopped
})

test('tasks that never began are stopped at once', async () => {
  let rounds = 0
  const one = tasksOf([
    {
      name: 'task',
      everyMs: 0,
      runsImmediately: true,
      run: () => {
        rounds++
      },
    },
  ])
  await one.stop()
  one.start()
  await new Promise((resolve) => setTimeout(resolve, 10))
  expect(rounds).toBe(0)
})
