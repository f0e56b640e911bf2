import { expect, test } from '@jest/globals'
import type { Comparison, MeasuredSystem } from '../../src/peers/comparison.js'
import type { Contender } from '../../src/peers/contender.js'
import { Rounds } from '../../src/peers/rounds.js'
import type { SystemName } from '../../src/peers/system.js'
import { allWorkloads } from '../../src/peers/workloads.js'

function contender(name: SystemName, fails: (work: string) => boolean = () => false): Contender {
  return {
    system: { name } as MeasuredSystem,
    measure: (workload) =>
      fails(workload.name)
        ? Promise.reject(new Error('disk full'))
        : Promise.resolve({ messages: 1, messagesPerSecond: 1, p50Ms: 1, p99Ms: 1 }),
  }
}

function run(
  contenders: Contender[],
  saved: Comparison[] = [],
  signal = new AbortController().signal,
): Promise<Comparison> {
  const plan = { workloads: allWorkloads(), rounds: 2, seconds: 1, warmUpSeconds: 0 }
  return new Rounds(contenders, plan, {
    say: () => undefined,
    save: (comparison) => void saved.push(structuredClone(comparison)),
    untilIdle: () => Promise.resolve(true),
    signal,
  }).run()
}

test('the workloads without a warm-up come first, and the idle workload runs once at the end', async () => {
  const works = (await run([contender('sluice')])).samples.map(({ work }) => work)
  expect(works.lastIndexOf('latency-started')).toBe(0)
  expect(works.lastIndexOf('latency-quiet')).toBe(2)
  expect(works.indexOf('idle')).toBe(works.length - 1)
})

test('a failed workload is recorded and not retried, and the other workloads continue', async () => {
  const { failures, samples } = await run([contender('nats', (work) => work === 'publish-64-1kb')])
  expect(failures).toEqual([{ system: 'nats', work: 'publish-64-1kb', error: 'disk full' }])
  expect(samples.filter(({ work }) => work === 'latency-steady')).toHaveLength(2)
})

test('a system leaves the run after three failures', async () => {
  const { failures, samples } = await run([contender('nats', () => true), contender('sluice')])
  expect(failures).toHaveLength(3)
  expect(samples.at(-1)).toMatchObject({ system: 'sluice', work: 'idle' })
})

test('an interrupted run has saved its earlier results', async () => {
  const saved: Comparison[] = []
  const stop = new AbortController()
  const interrupted = contender('sluice', (work) => {
    if (work === 'idle') stop.abort(new Error('interrupted'))
    return stop.signal.aborted
  })
  await expect(run([interrupted], saved, stop.signal)).rejects.toThrow('interrupted')
  expect(saved.at(-1)).toMatchObject({ isFinished: false, failures: [] })
  expect(saved.at(-1)?.samples.at(-1)).toMatchObject({ work: 'latency-partitions', round: 2 })
})
