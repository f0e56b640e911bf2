import { beforeEach, expect, test } from '@jest/globals'
import type { JobListOptions, Published } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { GroupClients } from '../../kafka/group-clients.js'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { counts, previewsOf } from './queries.js'

type Member = Awaited<ReturnType<typeof joinGroup>>

const WAIT_MS = 120_000
const DELAY_MS = 60_000
const LATER = { delayMs: 86_400_000 }
const ALL = { forAllGroups: true }
const KINDS = [{}, { scheduleId: 's' }, { dedupKey: 'd' }]
const UNIQUE = { dedupKey: 'u', dedupUntil: 'finished', dedupGroup: 'mail' } as const

let mail: Member
let billing: Member

const join = (group: string, more = {}) => joinGroup(sluice, topic, { group, ...more })
const replace = (group: string, from: string, type?: string) =>
  join(group, { start: { group: from }, ...(type !== undefined && { filter: { headers: { type } } }) })
/** A value's first letter is its type. */
const publish = (value: string, options: object = {}) =>
  sluice.publish(topic, value, {
    ...(!('deliverAt' in options) && { delayMs: DELAY_MS }),
    headers: { type: value[0]! },
    ...options,
  })
const jobOf = (receipt: Published, group = 'mail') => sluice.job(receipt, { group })
const statesOf = (receipt: Published, groups = ['mail', 'billing']) =>
  Promise.all(groups.map(async (group) => (await jobOf(receipt, group).status()).state))
const ranBy = async (member: Member) => (await member.drain()).flat()
const due = () => delay(DELAY_MS + 5000)
const waitingCount = async () => (await sluice.request('GET', `/topics/${topic}/scheduled`))['count']

const list = (options: JobListOptions) => previewsOf(sluice.jobs(topic, { group: 'mail', ...options }))

useCluster({
  env: { SLUICE_DEAD_AFTER_MS: '3600000' },
  client: { timeoutMs: WAIT_MS },
  topics: { prefix: 'renewals', partitions: 1 },
})
beforeEach(async () => {
  mail = await join('mail')
  billing = await join('billing')
})

test.each(KINDS)('a job with %j is cancelled for one group, and the others run it in order', async (kind) => {
  const same = { key: 'k', deliverAt: Date.now() + DELAY_MS }
  const receipt = await publish('a', { ...same, ...kind })
  await publish('b', same)
  const waited = jobOf(receipt)
    .result({ timeoutMs: DELAY_MS / 2 })
    .catch((error: unknown) => error)
  await delay(3000)
  for (let attempt = 0; attempt < 2; attempt++) {
    const status = await jobOf(receipt).cancel()
    expect([status.state, status.otherGroups]).toEqual(['cancelled', undefined])
  }
  expect(await waited).toMatchObject({ code: 'JOB_CANCELLED' })
  expect(await statesOf(receipt)).toEqual(['cancelled', 'delayed'])
  expect([await counts('mail'), await counts('billing')]).toEqual([
    { delayed: 1, cancelled: 1 },
    { delayed: 2 },
  ])
  expect([await list({ state: 'delayed' }), await list({ state: 'cancelled' })]).toEqual([['b'], ['a']])
  expect(await list({ group: 'billing' })).toEqual(['a', 'b'])

  await due()
  expect(await statesOf(receipt)).toEqual(['cancelled', 'waiting'])
  expect([await counts('mail'), await list({ state: 'cancelled' })]).toEqual([
    { waiting: 1, cancelled: 1 },
    ['a'],
  ])
  expect([await ranBy(mail), await ranBy(billing), await ranBy(await join('later'))]).toEqual([
    ['b'],
    ['a', 'b'],
    ['a', 'b'],
  ])
})

test('concurrent cancellations of the same jobs by several groups all take effect', async () => {
  const audit = await join('audit')
  const values = Array.from({ length: 150 }, (_, i) => `a${i}`)
  const receipts = await Promise.all(values.map((value) => publish(value)))
  await Promise.all(
    receipts.flatMap((receipt) => ['mail', 'billing', 'mail'].map((group) => jobOf(receipt, group).cancel())),
  )
  expect([await counts('mail'), await counts('billing')]).toEqual([{ cancelled: 150 }, { cancelled: 150 }])
  await due()
  expect([await ranBy(mail), await ranBy(billing), await ranBy(audit)]).toEqual([[], [], values])
})

test('a misspelt option is rejected', async () => {
  const receipt = await publish('a')
  await expect(jobOf(receipt).cancel({ for_all_groups: false } as object)).rejects.toThrow('forAllGroups')
  expect(await statesOf(receipt)).toEqual(['delayed', 'delayed'])
})

test('the message is removed once no other consumer would receive it', async () => {
  await join('audit', { filter: { headers: { type: 'a' } } })
  const [audited, other] = [await publish('a'), await publish('b')]
  for (const receipt of [audited, other])
    for (const group of ['mail', 'billing']) await jobOf(receipt, group).cancel()
  expect(await waitingCount()).toBe(1)
  expect([await counts('mail'), await counts('audit')]).toEqual([{ cancelled: 2 }, { delayed: 1 }])
  expect(await jobOf(audited).cancel(ALL)).toMatchObject({ state: 'cancelled', otherGroups: ['audit'] })
  expect([await waitingCount(), await counts('mail')]).toEqual([0, { cancelled: 2 }])
})

test.each(['plain', 'Kafka'])('a %s consumer keeps the message', async (kind) => {
  await billing.send('deregister', { force: true })
  const clients = new GroupClients(cluster)
  const receipt = await publish('a')
  if (kind === 'Kafka') await clients.join('readers', topic)
  else await sluice.request('POST', '/consumer/register', { topic })
  await jobOf(receipt)
    .cancel()
    .finally(() => clients.close())
  await due()
  const read = []
  for await (const { text, headers } of sluice.subscribe(topic, { follow: false })) read.push([text, headers])
  expect([read, await ranBy(mail)]).toEqual([[['a', { type: 'a' }]], []])
})

test('a bulk cancellation counts and lists its jobs, and leaves those of the other group', async () => {
  const values = Array.from({ length: 2500 }, (_, i) => `${i % 5 === 0 ? 'a' : 'b'}${i}`)
  await sluice.publishAll(
    topic,
    values.map((value, i) => ({
      value,
      key: `k${i % 100}`,
      headers: { type: value[0]! },
      delayMs: DELAY_MS,
    })),
  )
  await jobOf(await publish('removed')).cancel(ALL)
  const selections = [
    [{ key: 'k1' }, 25],
    [{ filter: { headers: { type: 'a' } } }, 500],
    [{ all: true }, 1975],
    [{ all: true }, 0],
  ] as const
  for (const [selection, cancelled] of selections)
    for (const dryRun of [true, false])
      expect(await sluice.cancelJobs(topic, { group: 'mail', ...selection, dryRun })).toEqual({
        cancelled,
        cancelling: 0,
      })
  expect(
    await sluice.request('POST', `/topics/${topic}/cancel-jobs`, { group: 'mail', all: true }),
  ).toMatchObject({ cancelled: 0 })
  await cluster.down()
  await cluster.up()
  expect([await counts('mail'), await counts('billing')]).toEqual([
    { cancelled: 2501 },
    { delayed: 2500, cancelled: 1 },
  ])
  const finished = await list({ state: 'cancelled', order: 'finished' })
  expect(finished.toSorted()).toEqual([...values, 'removed'].sort())
  expect([finished[0], finished.at(-1)]).toEqual([expect.stringMatching(/^b/), 'removed'])
  expect([await list({ state: 'delayed' }), (await list({ key: 'k1' })).length]).toEqual([[], 25])
  await due()
  expect([await ranBy(mail), await ranBy(billing)]).toEqual([[], values])
})

test.each(KINDS)('a job with %j stays cancelled after another group has moved it', async (kind) => {
  const receipt = await publish('a', { ...LATER, ...kind })
  await jobOf(receipt).cancel()
  await expect(jobOf(receipt).promote()).rejects.toThrow('it was cancelled')
  await jobOf(receipt, 'billing').reschedule({ delayMs: 2 * LATER.delayMs, ...ALL })
  expect([await statesOf(receipt), await counts('mail')]).toEqual([
    ['cancelled', 'delayed'],
    { cancelled: 1 },
  ])
  await jobOf(receipt, 'billing').promote(ALL)
  await delay(3000)
  expect([await statesOf(receipt), await ranBy(mail)]).toEqual([['cancelled', 'waiting'], []])
})

test('a replacement is a new job for every group', async () => {
  await jobOf(await publish('a', { scheduleId: 's' })).cancel()
  await publish('b', { scheduleId: 's' })
  expect(await counts('mail')).toEqual({ delayed: 1 })
  await due()
  expect([await ranBy(mail), await ranBy(billing)]).toEqual([['b'], ['b']])
})

test('a dedup key stays taken while its job waits for the group that needs it', async () => {
  for (const options of [{ dedupKey: 'd' }, { ...UNIQUE, dedupGroup: 'billing' }]) {
    await jobOf(await publish('a', options)).cancel()
    expect(await publish('b', options)).toMatchObject({ duplicate: true })
  }
})

test.each([false, true])(
  'a unique job frees its key when its group cancels it (moved: %s)',
  async (isMoved) => {
    const first = await publish('a', UNIQUE)
    if (isMoved) await jobOf(first).reschedule({ delayMs: DELAY_MS, ...ALL })
    await sluice.job({ topic, dedupKey: 'u' }, { group: 'mail' }).cancel()
    const byKey = await sluice.job({ topic, dedupKey: 'u' }, { group: 'billing' }).status()
    expect(byKey.state).toBe(isMoved ? 'unknown' : 'delayed')
    const second = await publish('b', { ...UNIQUE, delayMs: DELAY_MS / 2 })
    await jobOf(first, 'billing').reschedule({ delayMs: DELAY_MS, ...ALL })
    expect([await statesOf(first), await statesOf(second)]).toEqual([
      ['cancelled', 'delayed'],
      ['delayed', 'delayed'],
    ])
    await due()
    expect(await statesOf(first)).toEqual(['cancelled', 'waiting'])
    expect(await publish('c', UNIQUE)).toMatchObject({ duplicate: true })
    expect([await ranBy(mail), await ranBy(billing)]).toEqual([['b'], ['b', 'a']])
  },
)

test('a seek keeps the cancellation unless it clears it, and an expiry writes no dead letter', async () => {
  const [kept, late] = [await publish('a'), await publish('b', { expiresInMs: 1000 })]
  for (const receipt of [kept, late]) await jobOf(receipt).cancel()
  await due()
  await mail.send('seek', { to: 'earliest' })
  expect(await ranBy(mail)).toEqual([])
  await due()
  expect(await counts('mail')).toEqual({ cancelled: 2 })
  await mail.send('seek', { to: 'earliest', clear_cancellations: true })
  expect(await ranBy(mail)).toEqual(['a'])
})

test('successors inherit the cancellation, and a new group with the name of a deleted one does not', async () => {
  const receipts = [await publish('a1'), await publish('b1'), await publish('a2'), await publish('b2')]
  for (const receipt of receipts.slice(0, 2)) await jobOf(receipt).cancel()
  await jobOf(receipts[0]!, 'billing').cancel()
  const [a, b] = [await replace('a', 'mail', 'a'), await replace('b', 'mail', 'b')]
  await jobOf(receipts[2]!, 'a').cancel()
  await jobOf(receipts[3]!, 'billing').cancel()
  expect(await statesOf(receipts[1]!, ['mail', 'a', 'b'])).toEqual(['cancelled', 'unknown', 'cancelled'])
  expect(await statesOf(receipts[2]!, ['mail', 'a', 'b'])).toEqual(['cancelled', 'cancelled', 'unknown'])
  for (const member of [mail, billing]) await member.send('deregister', { force: true })
  const again = await join('billing', { start: 'earliest' })
  await due()
  expect([await ranBy(a), await ranBy(b), await ranBy(again)]).toEqual([[], ['b2'], ['b1', 'a2', 'b2']])
})

test('no cancelled job runs if releases race with cancellations, takeovers and leader changes', async () => {
  const values = Array.from({ length: 120 }, (_, i) => `a${i}`)
  const start = Date.now() + 10_000
  const receipts = await Promise.all(values.map((value, i) => publish(value, { deliverAt: start + 100 * i })))
  await delay(start - Date.now() - 200)
  const cancellations = receipts.map(async (receipt, i) => {
    await delay(i % 2 === 0 ? 0 : 100 * i + 200 - (i % 30))
    return (await jobOf(receipt).cancel()).state
  })
  let [successor, name] = [mail, 'mail']
  for (const partition of [`${topic}.1`, undefined, `${topic}:scheduled.1`, undefined]) {
    await delay(1500)
    if (partition !== undefined) cluster.kill(await cluster.leaderOf(partition))
    successor = await replace(`${name}x`, name)
    name += 'x'
  }
  expect(new Set(await Promise.all(cancellations))).toEqual(new Set(['cancelled']))
  await due()
  expect([await ranBy(successor), await ranBy(billing)]).toEqual([[], values])
})

test('the CLI cancels one job, or many, for its group alone', async () => {
  await publish('a', { dedupKey: 'd' })
  await publish('b', { key: 'k' })
  for (const args of [
    ['cancel', topic, '--dedup-key', 'd'],
    ['cancel-all', topic, '--key', 'k'],
  ])
    expect(await runSluice(['job', ...args, '--group', 'mail'], cluster)).toMatchObject({ code: 0 })
  expect([await counts('mail'), await counts('billing')]).toEqual([{ cancelled: 2 }, { delayed: 2 }])
})

test('a restore keeps the cancellations, also of a job that was released during the backup', async () => {
  const [released, waiting] = [await publish('a', LATER), await publish('b', LATER)]
  for (const receipt of [released, waiting]) await jobOf(receipt).cancel()
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  let hasConsumers = false
  let release: Promise<unknown> | undefined
  const directory = await backups.take({
    async beforeRequest(path) {
      if (path.includes('consumers')) hasConsumers = true
      else if (hasConsumers && path.includes('producers'))
        await (release ??= jobOf(released, 'billing')
          .promote(ALL)
          .then(() => delay(5000)))
    },
  })
  await backups.restore(directory)
  await eventually(async () => expect(await statesOf(released)).toEqual(['cancelled', 'waiting']), WAIT_MS)
  expect(await statesOf(waiting)).toEqual(['cancelled', 'delayed'])
  await jobOf(waiting, 'billing').promote(ALL)
  await delay(3000)
  expect([await ranBy(mail), await ranBy(billing), await counts('mail')]).toEqual([
    [],
    ['a', 'b'],
    { cancelled: 2 },
  ])
})
