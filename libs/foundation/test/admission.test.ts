import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { Admission, type AdmissionLimits, type Applicant, nextTurn } from '../src/index.js'
import { STARTS_PER_SLICE_MAX } from '../src/work/admission.js'

const LIMITS: AdmissionLimits = {
  runningMax: 8,
  lane: { min: 1, initial: 4, max: 4 },
  slowMs: 2000,
  queuedMax: 100,
  waitMsMax: 5000,
}

let admission: Admission
let started: string[]
let dropped: string[]
let running: Map<string, () => void>

function open(limits: Partial<AdmissionLimits> = {}): void {
  admission = new Admission({ ...LIMITS, ...limits }, (reason) => new Error(reason))
}

beforeEach(() => {
  jest.useFakeTimers({ doNotFake: ['nextTick', 'setImmediate', 'queueMicrotask'] })
  started = []
  dropped = []
  running = new Map()
  open()
})
afterEach(async () => {
  await settle()
  jest.useRealTimers()
})

const applicant = (more: Partial<Applicant> = {}): Applicant => ({
  owner: 'a',
  operation: 'list',
  caller: new AbortController(),
  ...more,
})

/** The request runs until the test ends it. */
function send(name: string, more: Partial<Applicant> = {}): void {
  const work = (): Promise<void> => new Promise((end) => started.push(name) && running.set(name, end))
  admission
    .run(applicant(more), work)
    .catch((error: unknown) => dropped.push(`${name} ${(error as Error).message}`))
}

function flood(name: string, count: number, more: Partial<Applicant> = {}): void {
  for (let n = 0; n < count; n++) send(`${name}${n}`, more)
}

async function settle(): Promise<void> {
  for (let turn = 0; turn < 4; turn++) await nextTurn()
}

function end(name: string): void {
  running.get(name)!()
  running.delete(name)
}

test('a lane runs up to its limit, and starts the rest in order', async () => {
  flood('r', 6)
  await settle()
  expect(started).toEqual(['r0', 'r1', 'r2', 'r3'])
  end('r2')
  await settle()
  expect(started.slice(4)).toEqual(['r4'])
  expect(admission.queuedCount).toBe(1)
})

test('an abandoned request leaves the queue at once, and never starts', async () => {
  const caller = new AbortController()
  flood('r', 4)
  send('left', { caller })
  send('stays')
  caller.abort()
  send('late', { caller })
  expect(admission.queuedCount).toBe(1)
  for (const name of [...running.keys()]) end(name)
  await settle()
  expect(started.slice(4)).toEqual(['stays'])
  expect(dropped.sort()).toEqual(['late abandoned', 'left abandoned'])
})

test('a request that has waited too long is rejected, and never starts', async () => {
  flood('r', 5)
  jest.advanceTimersByTime(LIMITS.waitMsMax)
  for (const name of [...running.keys()]) end(name)
  await settle()
  expect(dropped).toEqual(['r4 timeout'])
  expect(started).toHaveLength(4)
})

test("a flood is rejected once it has half of the queue, and another key's requests still get in", async () => {
  flood('a', 1000)
  flood('b', 20, { owner: 'b' })
  await settle()
  expect(dropped).toHaveLength(1000 - 4 - 50)
  expect(dropped.every((line) => /^a\d+ full$/.test(line))).toBe(true)
  expect(admission.queuedCount).toBe(50 + 16)
})

test('owners take turns, however many lanes each has', async () => {
  open({ runningMax: 12, lane: { min: 1, initial: 100, max: 100 } })
  for (const resource of 'stuvw') flood(`a${resource}`, 10, { resource })
  flood('b', 20, { owner: 'b' })
  await settle()
  const before = started.length
  for (let n = 0; n < 10; n++) {
    end([...running.keys()].find((name) => name.startsWith('as')) ?? started.at(-1)!)
    await settle()
  }
  const turns = started.slice(before)
  expect(turns.filter((name) => name.startsWith('b')).length).toBeGreaterThanOrEqual(3)
})

test('hung lanes that have taken every slot block no other lane', async () => {
  for (const resource of 'xyz') flood(resource, 10, { resource })
  await settle()
  expect(admission.runningCount).toBeGreaterThanOrEqual(LIMITS.runningMax)
  const cheap = Array.from({ length: 20 }, (_, n) => admission.run(applicant({ operation: 'get' }), () => n))
  expect(await Promise.all(cheap)).toHaveLength(20)
})

test('requests that hold every slot can await requests of another lane', async () => {
  open({ runningMax: 4 })
  const inner = (): Promise<string> => admission.run(applicant({ operation: 'inner' }), () => 'done')
  const outer = Array.from({ length: 20 }, () => admission.run(applicant(), inner))
  expect(new Set(await Promise.all(outer))).toEqual(new Set(['done']))
})

test('long polls hold no slot, and a failure frees its slot', async () => {
  flood('poll', 20, { isParked: () => true })
  const failing = admission.run(applicant(), () => Promise.reject(new Error('failed')))
  await expect(failing).rejects.toThrow('failed')
  expect(started).toHaveLength(20)
  expect(admission.runningCount).toBe(0)
})

test('a thousand requests that arrive together start over many turns', async () => {
  open({ runningMax: 1000, lane: { min: 1, initial: 1000, max: 1000 }, queuedMax: 2000 })
  flood('r', 1000)
  let startsInTurnMax = started.length
  while (started.length < 1000) {
    const before = started.length
    await nextTurn()
    startsInTurnMax = Math.max(startsInTurnMax, started.length - before)
  }
  expect(startsInTurnMax).toBeLessThanOrEqual(STARTS_PER_SLICE_MAX + 2)
})

/**
 * Counts the requests that end within 10 s of their arrival, during a minute. The running requests share a processor that
 * can serve 10 per second, and those of a caller that has timed out continue.
 */
async function completedAt(perSecond: number): Promise<number> {
  const TICK_MS = 100
  const leftMs = new Map<() => void, number>()
  let completedCount = 0
  for (let tick = 0; tick < 600; tick++) {
    for (let n = 0; n < (perSecond * TICK_MS) / 1000; n++) {
      const deadline = performance.now() + 10_000
      admission
        .run(applicant(), () => new Promise<void>((done) => leftMs.set(done, TICK_MS)))
        .then(
          () => (completedCount += Number(performance.now() <= deadline)),
          () => undefined,
        )
    }
    await settle()
    jest.advanceTimersByTime(TICK_MS)
    const shareMs = TICK_MS / leftMs.size
    for (const [done, ms] of leftMs) {
      leftMs.set(done, ms - shareMs)
      if (ms - shareMs < 1e-6 && leftMs.delete(done)) done()
    }
  }
  await settle()
  return completedCount
}

test('ten times the capacity completes as much as the capacity does', async () => {
  const limits = { runningMax: 512, lane: { min: 4, initial: 16, max: 256 }, queuedMax: 8192 }
  open(limits)
  expect(await completedAt(10)).toBe(600)
  open(limits)
  const completedCount = await completedAt(100)
  // The requests that are running at the end have had their share of the processor too.
  expect(completedCount).toBeGreaterThanOrEqual(600 - admission.runningCount)
  expect(admission.runningCount).toBeLessThan(50)
  jest.clearAllTimers()
})
