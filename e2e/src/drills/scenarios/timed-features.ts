import type { Job, Message, Sluice } from '@sluice/client'
import { isJoined } from '@sluice/domain'
import type { Random } from '@sluice/foundation'
import type { MemoryDatabase } from '@sluice/persistence/testing'
import type { Violation } from '../../workload/history.js'

export interface Finding extends Violation {
  /** True if the cluster may still catch up. */
  readonly isLate: boolean
}

/** Something that the cluster does after hours or days. */
export interface TimedFeature {
  add?(name: string): Promise<void>
  /** Nothing may happen early, and whatever was due before `dueAt` must have happened. */
  check(dueAt: number): Promise<readonly Finding[]>
}

interface Parts {
  readonly sluice: Sluice
  readonly databases: () => readonly MemoryDatabase[]
  readonly random: Random
}

export const HOUR_MS = 3_600_000
export const DAY_MS = 24 * HOUR_MS
const WEEK_MS = 7 * DAY_MS
// The documented defaults.
const RESULT_RETENTION_MS = DAY_MS
const EPHEMERAL_EXPIRY_MS = HOUR_MS
const JOIN_AFTER_MS = 3 * DAY_MS
const JOINABLE_BATCHES = 6

export async function startTimedFeatures(parts: Parts): Promise<readonly TimedFeature[]> {
  const started = await Promise.all(
    [retention, joining, delays, schedule, jobResults].map((start) => start(parts)),
  )
  return [...started, clientExpiry(parts)]
}

async function retention({ sluice }: Parts): Promise<TimedFeature> {
  await sluice.createTopic('week', { partitions: 2, retentionMs: WEEK_MS })
  const times = new Map<string, number>()
  return {
    add: async (name) => {
      times.set(name, Date.now() + WEEK_MS)
      await sluice.publish('week', name)
    },
    check: async (dueAt) => {
      const stored = await readValues(sluice, 'week')
      return checkTimes('retention', times, dueAt, (name) => !stored.includes(name))
    },
  }
}

async function joining({ sluice, databases }: Parts): Promise<TimedFeature> {
  await sluice.createTopic('forever', { partitions: 1 })
  const times = new Map([['the first join', Date.now() + JOIN_AFTER_MS]])
  const sent: string[] = []
  const hasJoined = (): boolean =>
    databases()
      .flatMap((database) => database.partitions())
      .some(({ topic, batches }) => topic === 'forever' && batches.some(isJoined))
  return {
    add: async (name) => {
      for (let i = 0; i < JOINABLE_BATCHES; i++) {
        sent.push(`${name}-${i}`)
        await sluice.publish('forever', `${name}-${i}`)
      }
    },
    check: async (dueAt) => [
      ...checkEqual('lost', await readValues(sluice, 'forever'), sent),
      ...checkTimes('joining', times, dueAt, hasJoined),
    ],
  }
}

async function delays({ sluice, random }: Parts): Promise<TimedFeature> {
  await sluice.createTopic('delayed', { partitions: 1 })
  const times = new Map<string, number>()
  return {
    add: async (name) => {
      for (const [i, delayMsMax] of [HOUR_MS, DAY_MS, WEEK_MS].entries()) {
        const deliverAt = Date.now() + HOUR_MS + random.below(delayMsMax)
        await sluice.publish('delayed', `${name}-${i}`, { deliverAt })
        times.set(`${name}-${i}`, deliverAt)
      }
    },
    check: async (dueAt) => checkReleases('delay', times, dueAt, await readValues(sluice, 'delayed')),
  }
}

async function schedule({ sluice }: Parts): Promise<TimedFeature> {
  await sluice.createTopic('ticks', { partitions: 1 })
  await sluice.schedule('ticks', 'nightly', { cron: '@daily', missed: 'all' }, 'tick')
  const firstAt = Math.ceil(Date.now() / DAY_MS) * DAY_MS
  return {
    check: async (dueAt) => {
      const ticks = await readValues(sluice, 'ticks', ({ headers }) =>
        new Date(headers['scheduled-at']!).toISOString(),
      )
      const times = new Map<string, number>()
      for (let at = firstAt; at <= Date.now() + DAY_MS; at += DAY_MS)
        times.set(new Date(at).toISOString(), at)
      return checkReleases('schedule', times, dueAt, ticks)
    },
  }
}

/** One worker runs through all jumps and faults. */
async function jobResults({ sluice }: Parts): Promise<TimedFeature> {
  await sluice.createTopic('jobs', { partitions: 2 })
  void sluice.work('jobs', { results: true, onError: () => undefined }, ({ text }) => text)
  const times = new Map<string, number>()
  const jobs = new Map<string, Job>()
  return {
    add: async (name) => {
      times.set(name, Date.now() + RESULT_RETENTION_MS)
      const job = sluice.job(await sluice.publish('jobs', name))
      await job.result()
      jobs.set(name, job)
    },
    check: async (dueAt) => {
      const kept: string[] = []
      const results: unknown[] = []
      for (const [name, job] of jobs) {
        const { state, result } = await job.status()
        if (state === 'unknown') continue
        kept.push(name)
        results.push(result)
      }
      return [
        ...checkEqual('job-changed', results, kept),
        ...checkTimes('result-expiry', times, dueAt, (name) => !kept.includes(name)),
      ]
    },
  }
}

function clientExpiry({ sluice, databases }: Parts): TimedFeature {
  const seen = new Set<string>()
  const times = new Map<string, number>()
  return {
    add: async () => {
      for (const ephemeral of [true, false]) {
        const expiresAt = ephemeral ? Date.now() + EPHEMERAL_EXPIRY_MS : Infinity
        const body = await sluice.request('POST', '/producer/register', { topic_name: 'idle', ephemeral })
        times.set(`producer ${body['producer_id'] as number}`, expiresAt)
      }
    },
    check: (dueAt) => {
      // The tables lag, so a new producer may be missing until the faults have ended.
      const ids = databases().flatMap((database) => [...database.metadataRows().producers.keys()])
      for (const id of ids) seen.add(`producer ${id}`)
      const hasExpired = (name: string): boolean =>
        (seen.has(name) || dueAt > 0) && !ids.some((id) => name === `producer ${id}`)
      return Promise.resolve(checkTimes('client-expiry', times, dueAt, hasExpired))
    },
  }
}

/** @param times when each named event is due */
function checkTimes(
  check: string,
  times: ReadonlyMap<string, number>,
  dueAt: number,
  hasHappened: (name: string) => boolean,
): readonly Finding[] {
  return [...times].flatMap(([name, at]) => {
    const isLate = !hasHappened(name)
    if (isLate ? at >= dueAt : at <= Date.now()) return []
    const hours = (Math.abs(Date.now() - at) / HOUR_MS).toFixed(2)
    return { check, isLate, detail: `${name} is ${hours} hours ${isLate ? 'late' : 'early'}` }
  })
}

/** Messages are released once each, in the order of their due times. */
function checkReleases(
  check: string,
  times: ReadonlyMap<string, number>,
  dueAt: number,
  released: readonly string[],
): readonly Finding[] {
  const inOrder = [...times].sort(([, a], [, b]) => a - b).map(([name]) => name)
  return [
    ...checkEqual(check, released, inOrder.slice(0, released.length)),
    ...checkTimes(check, times, dueAt, (name) => released.includes(name)),
  ]
}

function checkEqual(
  check: string,
  actual: readonly unknown[],
  expected: readonly string[],
): readonly Finding[] {
  for (let i = 0; i < Math.max(actual.length, expected.length); i++)
    if (actual[i] !== expected[i])
      return [
        {
          check,
          isLate: false,
          detail: `position ${i} has ${String(actual[i])} instead of ${String(expected[i])}`,
        },
      ]
  return []
}

export async function readValues(
  sluice: Sluice,
  topic: string,
  valueOf = ({ text }: Message): string => text,
): Promise<readonly string[]> {
  const values: string[] = []
  for await (const message of sluice.subscribe(topic, { follow: false, onSkipped: () => undefined }))
    values.push(valueOf(message))
  return values
}
