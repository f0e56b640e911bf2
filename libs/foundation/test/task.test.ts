import { describe, expect, test } from '@jest/globals'
import { nextTurn, Task } from '../src/index.js'
import { SLICE } from '../src/work/work-scheduler.js'

/** Runs steps that each fill a slice, and records `label` for each. */
async function work(task: Task, label: string, count: number, order: string[]): Promise<void> {
  for (let step = 0; step < count; step++) {
    await task.yield()
    task.isDue(SLICE.stepsMax)
    order.push(label)
  }
}

/** Calls `onTurn` in every turn of the event loop until the work has ended. */
async function duringTurns(working: Promise<unknown>, onTurn: () => void): Promise<void> {
  const state = { hasEnded: false }
  const ending = working.finally(() => (state.hasEnded = true))
  while (!state.hasEnded) await nextTurn().then(onTurn)
  await ending
}

describe('tasks', () => {
  test('a thousand tasks that start together share one slice per turn', async () => {
    let [stepCount, stepsInTurn, stepsInTurnMax] = [0, 0, 0]
    function* steps() {
      for (let step = 0; step < 100; step++) {
        stepCount++
        stepsInTurnMax = Math.max(stepsInTurnMax, ++stepsInTurn)
        yield 1
      }
    }
    const tasks = Array.from({ length: 1000 }, (_, owner) => new Task('search', { owner }).run(steps()))
    await duringTurns(Promise.all(tasks), () => (stepsInTurn = 0))
    expect(stepCount).toBe(100_000)
    // The slice in which they start ends in the same turn as the next one begins.
    expect(stepsInTurnMax).toBeLessThanOrEqual(2 * SLICE.stepsMax)
  })

  test('a map keeps the order of its items, and spreads them over slices', async () => {
    const items = Array.from({ length: 3 * SLICE.stepsMax }, (_, i) => i)
    const mapping = new Task('list').map(items, (item) => (item % 2 === 0 ? -item : Promise.resolve(-item)))
    let turnCount = 0
    await duringTurns(mapping, () => turnCount++)
    expect(await mapping).toEqual(items.map((item) => -item))
    expect(turnCount).toBeGreaterThanOrEqual(2)
  })

  test('a slice ends after its time, however few steps it had', async () => {
    await nextTurn()
    const task = new Task('search')
    task.isDue()
    for (const end = performance.now() + SLICE.msMax; performance.now() <= end;);
    expect(task.isDue()).toBe(true)
  })

  test('short tasks share a slice, so that they do not each wait for a turn', async () => {
    let turnCount = 0
    const resumedIn = new Set<number>()
    const tasks = Array.from({ length: 2000 }, async () => {
      await new Task('lookup').yield()
      resumedIn.add(turnCount)
    })
    await duringTurns(Promise.all(tasks), () => turnCount++)
    expect(resumedIn.size).toBeLessThan(1000)
  })

  test('names take turns, however many owners one of them has', async () => {
    const order: string[] = []
    const searches = Array.from({ length: 5 }, (_, owner) =>
      work(new Task('search', { owner }), 's', 1, order),
    )
    await Promise.all([...searches, work(new Task('retention'), 'r', 3, order)])
    expect(order.join('')).toBe('srsrsrss')
  })

  test('owners take turns, and each finishes its oldest task first', async () => {
    const order: string[] = []
    const start = (owner: string, label: string) => work(new Task('search', { owner }), label, 2, order)
    await Promise.all([start('ada', 'a'), start('ada', 'b'), start('ada', 'c'), start('bob', 'X')])
    expect(order.join('')).toBe('aXaXbbcc')
  })

  test('an aborted task takes no further step, and its generator is closed', async () => {
    const stop = new AbortController()
    const events: string[] = []
    function* steps() {
      try {
        for (;;) {
          events.push('step')
          stop.abort(new Error('the caller has left'))
          yield
        }
      } finally {
        events.push('closed')
      }
    }
    await expect(new Task('search', { signal: stop.signal }).run(steps())).rejects.toThrow('has left')
    expect(events).toEqual(['step', 'closed'])
  })
})

describe('shares of the time', () => {
  test.each([
    [{ percent: 25 }, 300],
    [{ percent: 100 }, 0],
    [{}, 0],
    [{ percent: 10, pauseMsMax: 500 }, 500],
  ])('with %j, 100 ms of work are followed by a pause of %i ms', (share, pauseMs) => {
    let nowMs = 7
    const task = new Task({ name: 'compaction', ...share }, { clock: { monotonic: () => nowMs } })
    nowMs += 100
    expect(task.pauseMs).toBe(pauseMs)
  })

  test('the wait for a slice does not count as work', async () => {
    let nowMs = 0
    const task = new Task({ name: 'compaction', percent: 50 }, { clock: { monotonic: () => nowMs } })
    nowMs += 10
    const yielding = task.yield()
    nowMs += 1000
    await yielding
    expect(task.pauseMs).toBe(10)
    await task.pause()
    expect(task.pauseMs).toBe(0)
  })

  test.each([0, -1, 101, NaN])('a share of %d percent is rejected', (percent) => {
    expect(() => new Task({ name: 'compaction', percent })).toThrow('a share of the time')
  })
})
