import { afterAll, afterEach, beforeEach, expect, test } from '@jest/globals'
import { delay, nextTurn, noteActivity, systemClock, Task } from '@sluice/foundation'
import { ProcessReports } from '../src/process-reports.js'
import { stallCount, watchStalls } from '../src/stalls/stall-watch.js'
import { openThreadCpu } from '../src/stalls/thread-cpu.js'

const cpu = openThreadCpu()!
let logged: { cpuMs: number; activities: string[] }[]
let unwatch: () => void

beforeEach(() => {
  logged = []
  unwatch = watchStalls({ warn: (fields: unknown) => void logged.push(fields as (typeof logged)[0]) })
})
afterEach(() => unwatch())
afterAll(() => cpu.close())

function compute(cpuMs: number): void {
  for (const end = cpu.readMs() + cpuMs; cpu.readMs() < end;);
}

/** Lets the watch take its next sample, also in a busy process. */
const sampled = () => delay(60).then(nextTurn)

/** Runs empty turns. */
async function keepBusy(cpuMs: number): Promise<void> {
  for (const end = cpu.readMs() + cpuMs; cpu.readMs() < end;) await nextTurn()
}

test.each([
  ['an idle', 0],
  ['a busy', 100],
])('a long turn of %s process is logged with what ran in it', async (_name, busyMs) => {
  await keepBusy(busyMs)
  noteActivity('produce')
  noteActivity('listJobs')
  compute(200)
  noteActivity('consume')
  await sampled()
  expect(logged).toMatchObject([{ activities: expect.arrayContaining(['listJobs']) }])
  expect(logged[0]!.activities[0]).toBe('listJobs')
  expect(logged[0]!.cpuMs).toBeGreaterThan(170)
  expect(stallCount()).toBe(1)
})

test('many short requests in one turn are a stall', async () => {
  for (let request = 0; request < 20; request++) {
    noteActivity('getJob')
    compute(10)
  }
  await sampled()
  expect(logged).toMatchObject([{ activities: ['getJob'] }])
})

test('work that resumes after a wait is named after the previous activity', async () => {
  noteActivity('retention')
  await sampled()
  compute(200)
  await sampled()
  expect(logged).toMatchObject([{ activities: ['work after retention'] }])
})

test('work in slices is no stall, and neither is a thread that does not get the CPU', async () => {
  const task = new Task('search')
  for (const end = cpu.readMs() + 300; cpu.readMs() < end;) if (task.isDue(0)) await task.yield()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300)
  await sampled()
  expect(logged).toEqual([])
})

test('a process reports itself from its third stall on', async () => {
  const reports = new ProcessReports('broker 1', [], systemClock)
  for (const [name, cpuMs] of Object.entries({ produce: 150, backup: 300, consume: 150 })) {
    expect(reports.current).toEqual([])
    noteActivity(name)
    compute(cpuMs)
    await sampled()
  }
  expect(reports.current).toMatchObject([{ process: 'broker 1', stalls: { count: 3, activity: 'backup' } }])
})
