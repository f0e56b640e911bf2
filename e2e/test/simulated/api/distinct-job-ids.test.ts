/* Every job in this file has the same due time, and most have the same sequence, so only its ticket base sets it apart. */
import { beforeAll, expect, test } from '@jest/globals'
import type { SluiceError } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice, useCluster } from '../fixture.js'

const WAIT_MS = 60_000
const DAY_MS = 86_400_000
interface Kind {
  readonly kind: string
  readonly options: (label: string) => { readonly scheduleId?: string; readonly dedupKey?: string }
}
const KINDS: readonly Kind[] = [
  { kind: 'plain', options: () => ({}) },
  { kind: 'named', options: (label: string) => ({ scheduleId: label }) },
  { kind: 'keyed', options: (label: string) => ({ dedupKey: label }) },
]
const LABELS = ['waits', 'runs', 'moves', 'is cancelled'] as const
type Ids = Record<(typeof LABELS)[number], string>

let deliverAt: number

useCluster({ brokers: 1, client: { timeoutMs: WAIT_MS } })
beforeAll(() => {
  deliverAt = Date.now() + DAY_MS
})

const jobOf = (topic: string, id: string) => sluice.job({ topic, id })
const codeOf = (error: unknown) => (error as SluiceError).code
const publish = async (topic: string, value: string, options: object) =>
  sluice.job(await sluice.publish(topic, value, { deliverAt, ...options })).id

/** Publishes one job for each label, whose value is `<owner> <label>`. */
async function fill(topic: string, { options }: Kind, owner: string): Promise<Ids> {
  await sluice.queue(topic).create()
  const ids: Record<string, string> = {}
  for (const label of LABELS) ids[label] = await publish(topic, `${owner} ${label}`, options(label))
  return ids as Ids
}

/** Runs the jobs that are due, and returns their values by receipt id. */
async function run(topic: string, count: number): Promise<Record<string, string>> {
  const values: Record<string, string> = {}
  const done = new AbortController()
  await sluice.work(topic, { signal: done.signal }, ({ receiptId, text }) => {
    values[receiptId] = text
    if (Object.keys(values).length === count) done.abort()
  })
  return values
}

/** Does with each job what its label says, and expects its id to find it afterwards. */
async function expectOwn(topic: string, ids: Ids, owner: string): Promise<void> {
  for (const days of [2, 3])
    expect(await jobOf(topic, ids.moves).reschedule({ delayMs: days * DAY_MS })).toMatchObject({
      id: ids.moves,
    })
  expect(await jobOf(topic, ids['is cancelled']).cancel()).toMatchObject({ id: ids['is cancelled'] })
  await jobOf(topic, ids.runs).promote()
  expect(await run(topic, 1)).toEqual({ [ids.runs]: `${owner} runs` })
  const found = LABELS.map(async (label) => {
    const job = jobOf(topic, ids[label])
    const { state, receiptId } = await job.status()
    return [state, receiptId, (await job.data()).text]
  })
  expect(await Promise.all(found)).toEqual(
    ['delayed', 'completed', 'delayed', 'cancelled'].map((state, i) => [
      state,
      ids[LABELS[i]!],
      `${owner} ${LABELS[i]!}`,
    ]),
  )
}

async function expectUnknown(topic: string, ids: Ids): Promise<void> {
  const found = Object.values(ids).map(async (id) => {
    const job = jobOf(topic, id)
    const failures = [job.cancel(), job.data(), job.promote()].map((call) => call.catch(codeOf))
    return [(await job.status()).state, ...(await Promise.all(failures))]
  })
  expect(await Promise.all(found)).toEqual(
    LABELS.map(() => ['unknown', 'JOB_UNKNOWN', 'JOB_DATA_NOT_FOUND', 'JOB_NOT_DELAYED']),
  )
}

/** Expects the `foreign` ids to find none of the topic's jobs, in any of their states. */
async function expectApart(topic: string, own: Ids, foreign: Ids): Promise<void> {
  await expectUnknown(topic, foreign)
  await expectOwn(topic, own, 'Bob')
  await expectUnknown(topic, foreign)
}

test('each handler of a queue with two topics finds its own row', async () => {
  const topics = { 'sms.urgent': 8, 'sms.bulk': 1 }
  await sluice.queue(topics).create()
  const soon = { deliverAt: Date.now() + 10_000 }
  const rows: Record<string, string> = {}
  for (let i = 0; i < 20; i++)
    rows[await publish(i % 2 === 0 ? 'sms.urgent' : 'sms.bulk', `customer ${i}`, soon)] = `customer ${i}`
  expect(Object.keys(rows)).toHaveLength(20)
  expect({ ...(await run('sms.urgent', 10)), ...(await run('sms.bulk', 10)) }).toEqual(rows)
})

test.each(KINDS)(
  'the id of a $kind job finds nothing in another topic, or without its base',
  async (kind) => {
    const foreign = await fill(`first-${kind.kind}`, kind, 'Ada')
    const topic = `second-${kind.kind}`
    const own = await fill(topic, kind, 'Bob')
    await expectApart(topic, own, foreign)
    const withoutBase = LABELS.map((label, i) => [label, own[label].replace(/\d+/, String(i))])
    await expectUnknown(topic, Object.fromEntries(withoutBase) as Ids)
  },
)

test.each(KINDS)('the id of a $kind job finds nothing after its topic is created again', async (kind) => {
  const topic = `again-${kind.kind}`
  const foreign = await fill(topic, kind, 'Ada')
  await sluice.request('DELETE', `/topics/${topic}`)
  await expectApart(topic, await fill(topic, kind, 'Bob'), foreign)
})

test('a dedup key and a duplicate give the id of the job, which it keeps after its cancellation', async () => {
  const [topic, dedupKey] = ['keyed', 'key']
  await sluice.queue(topic).create()
  const id = await publish(topic, 'original', { dedupKey })
  expect(await publish(topic, 'duplicate', { dedupKey })).toBe(id)
  expect(await sluice.job({ topic, dedupKey }).status()).toMatchObject({ id, state: 'delayed' })
  await jobOf(topic, id).cancel()
  expect(await sluice.job({ topic, dedupKey }).status()).toMatchObject({ id, state: 'cancelled' })
  expect(await publish(topic, 'successor', { dedupKey })).not.toBe(id)
  expect(await jobOf(topic, id).status()).toMatchObject({ id, state: 'cancelled' })
})

test('a restore keeps the ids in its backup, and reuses none that it has lost', async () => {
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  const kept = []
  for (const kind of KINDS) {
    const unlabelled = { ...kind, options: (label: string) => kind.options(`kept ${label}`) }
    kept.push(await fill(`restored-${kind.kind}`, unlabelled, 'Eve'))
  }
  const fillAll = (owner: string) =>
    Promise.all(KINDS.map((kind) => fill(`restored-${kind.kind}`, kind, owner)))
  const directory = await backups.take()
  let lost = await fillAll('Ada')
  // The second restore starts from the same backup as the first.
  for (let count = 0; count < 2; count++) {
    await backups.restore(directory)
    await eventually(() => sluice.request('GET', '/topics'), WAIT_MS)
    const own = await fillAll('Bob')
    for (const [i, { kind }] of KINDS.entries()) {
      await expectApart(`restored-${kind}`, own[i]!, lost[i]!)
      await expectOwn(`restored-${kind}`, kept[i]!, 'Eve')
    }
    lost = own
  }
})
