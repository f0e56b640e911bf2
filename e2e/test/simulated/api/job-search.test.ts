import { expect, test } from '@jest/globals'
import type { JobListOptions } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'
import { listed } from './queries.js'

const WAIT_MS = 120_000
const HOUR_MS = 3_600_000

useCluster({ client: { timeoutMs: WAIT_MS } })

/** Returns the job ids of each page. */
async function pagesOf(
  topic: string,
  query: string,
  afterFirst?: () => Promise<unknown>,
): Promise<string[][]> {
  const pages: string[][] = []
  for (let after = ''; ;) {
    const page = (await sluice.request(
      'GET',
      `/topics/${topic}/jobs?${query}${after}`,
    )) as ResponseOf<'listJobs'>
    if (pages.push(page.jobs.map(({ job_id }) => job_id)) === 1) await afterFirst?.()
    if (page.next === undefined) return pages
    after = `&after=${page.next}`
  }
}

async function leaseAll(topic: string, count: number, settings: object = {}) {
  const worker = await joinGroup(sluice, topic, { lease_ms: HOUR_MS, retry_delay_ms: HOUR_MS, ...settings })
  const leased: Leased[] = []
  await eventually(async () => expect(leased.push(...(await worker.take(count)))).toBe(count), WAIT_MS)
  const fail = async (job: Leased) => {
    await worker.settle('nack', [job], { dead_letter: true })
    await eventually(
      async () => expect((await sluice.job(job.job_id).status()).state).toBe('failed'),
      WAIT_MS,
    )
    await delay(5)
  }
  return { worker, leased, fail }
}

test('a header, a dedup key or escaped text finds a job in any state', async () => {
  await sluice.createTopic('mail', { partitions: 3 })
  const publish = (n: number, more = {}) =>
    sluice.publish('mail', `{"to":"M\\u00fcller-${n}"}`, {
      dedupKey: `order-${n}`,
      headers: { type: `type-${n}` },
      ...more,
    })
  for (const n of [0, 1, 2, 3]) await publish(n)
  const { worker, leased, fail } = await leaseAll('mail', 4)
  await worker.settle('ack', [leased[0]!])
  await worker.settle('nack', [leased[1]!])
  await fail(leased[2]!)
  await publish(4)
  await sluice.job(await publish(5)).cancel()
  await publish(6, { delayMs: HOUR_MS })

  const all = await listed('mail', {})
  expect(
    all
      .map(({ state }) => state)
      .sort()
      .join(' '),
  ).toBe('active cancelled completed delayed failed retrying waiting')
  for (const n of all.keys()) {
    const [dedupKey, name] = [`order-${n}`, `type-${n}`]
    for (const search of [{ dedupKey }, { text: `Müller-${n}` }, { filter: { headers: { type: name } } }])
      for (const order of ['partition', 'newest'] as const)
        expect(await listed('mail', { ...search, order })).toMatchObject([{ dedupKey, name }])
    expect(await listed('mail', { dedupKey, text: 'Meier' })).toEqual([])
    const { id } = all.find((job) => job.name === name)!
    for (const part of ['ype', 'rder', 'üller'])
      expect(await pagesOf('mail', `search=${part}-${n}`)).toEqual([[id]])
    expect(await listed('mail', { text: name })).toEqual([])
  }
  for (const order of ['partition', 'oldest', 'newest'])
    expect((await pagesOf('mail', `order=${order}&limit=1`)).flat().sort()).toEqual(
      all.map(({ id }) => id).sort(),
    )
  expect(await listed('mail', { state: 'failed', text: 'Meier' })).toEqual([])
  expect(await listed('mail', { state: 'failed', key: undefined })).toHaveLength(1)
  expect(await listed('mail', { limit: 2 })).toEqual(all.slice(0, 2))
  for (const flags of [
    ['--text', 'üller-6'],
    ['--search', 'ype-6'],
    ['--dedup-key', 'order-6'],
    ['--filter', '{"headers":{"type":"type-6"}}'],
  ])
    expect(
      JSON.parse((await runSluice(['job', 'list', 'mail', ...flags, '--json'], cluster)).output),
    ).toMatchObject({
      jobs: [{ state: 'delayed', name: 'type-6', dedup_key: 'order-6' }],
    })
})

test('a search finds a part of the error of a retrying, failed or expired job, together with other criteria', async () => {
  await sluice.createTopic('errors', { partitions: 1 })
  for (const key of ['retrying', 'failed', 'other']) await sluice.publish('errors', 1, { key })
  await sluice.publish('errors', 1, { key: 'expired', expiresInMs: HOUR_MS / 4 })
  const { worker, leased } = await leaseAll('errors', 4, { order: 'any' })
  const [retrying, failed, other, expired] = leased.map(({ job_id }) => job_id)
  const error = 'connect ECONNREFUSED 127.0.0.1:25'
  await worker.settle('nack', [leased[0]!], { error })
  await worker.settle('nack', [leased[1]!], { error, dead_letter: true })
  await worker.settle('nack', [leased[2]!], { error: 'Mailbox is full', dead_letter: true })
  await worker.settle('nack', [leased[3]!], { error })
  await delay(HOUR_MS / 4 + 1000)
  const found = async (query: string) => (await pagesOf('errors', query)).flat()
  await eventually(async () => {
    await worker.take(1)
    expect(await found('state=failed')).toEqual([failed, other, expired])
  }, WAIT_MS)

  expect(await found('search=REFUSED')).toEqual([retrying, failed, expired])
  expect(await found('search=REFUSED&state=failed&order=finished')).toEqual([expired, failed])
  expect(await found('search=REFUSED&key=failed')).toEqual([failed])
  expect(await found('search=REFUSED&filter={"headers":{"dead-letter-error":"expired"}}')).toEqual([expired])
  expect(await found('search=expired')).toEqual([expired])
  for (const query of ['text=REFUSED', 'search=refused', 'search=REFUSED&text=2'])
    expect(await found(query)).toEqual([])
  const counted = await sluice.request('POST', '/topics/errors/retry-jobs', { all: true, dry_run: true })
  expect(counted).toMatchObject({ retried: 4, expired: 1 })
})

test.each([
  { headers: { name: 'a' } },
  { keys: ['a'] },
  { dedupKey: null },
  { state: 'waiting', dedupKey: undefined },
  { text: undefined },
  { filter: undefined },
  { key: undefined },
  { key: null },
  { filter: { key: undefined } },
])('jobs() rejects %o instead of listing every job', async (options) => {
  await expect(listed('mail', options as unknown as JobListOptions)).rejects.toMatchObject({
    name: 'TypeError',
  })
})

test.each([
  'filter=name',
  'filter={}',
  'text=',
  'search=',
  'dedup_key=',
  'filter=',
  'filter={"headers":{}}',
  'state=waiting&order=finished',
  'after=f1-1-1-1',
])('the query %s is rejected', async (query) => {
  await expect(pagesOf('mail', query)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
})

test('pages by finish time are stable through new failures and a failover, and end with ordinary acks', async () => {
  await sluice.createTopic('reports', { partitions: 3 })
  for (let n = 0; n < 13; n++) await sluice.publish('reports', n, { key: `k${n}` })
  const { worker, leased, fail } = await leaseAll('reports', 13, { order: 'any' })
  const [acked, late, ...failing] = leased.map((_, i) => leased[(i * 5) % 13]!)
  for (const job of failing) await fail(job)
  await worker.settle('ack', [acked!])
  const ids = failing.map(({ job_id }) => job_id).reverse()

  const pages = await pagesOf('reports', 'order=finished&limit=3', async () => {
    await fail(late!)
    cluster.kill(await cluster.leaderOf('reports.1'))
  })
  expect(pages.flat()).toEqual([...ids, acked!.job_id])
  expect(await pagesOf('reports', 'order=finished&state=failed')).toEqual([[late!.job_id, ...ids]])
  expect(await listed('reports', { order: 'finished', text: '12' })).toMatchObject([{ key: 'k12' }])
})

test('jobs that finished in the same millisecond are listed once', async () => {
  await sluice.createTopic('ties', { partitions: 3 })
  await joinGroup(sluice, 'ties')
  const messages = Array.from({ length: 30 }, (_, value) => ({ value, key: `k${value}` }))
  const ids = await sluice.publishAll('ties', messages, { jobIds: true })
  await Promise.all(ids.map((id) => sluice.job(id).cancel()))
  expect((await pagesOf('ties', 'order=finished&limit=1')).flat().sort()).toEqual(ids.sort())
})

test('a failure that blocks its key is ranked by its last attempt', async () => {
  await sluice.createTopic('blocking', { partitions: 1 })
  const [, second] = [await sluice.publish('blocking', 1, { key: 'a' }), await sluice.publish('blocking', 2)]
  const settings = { order: 'key', on_dead_letter: 'block' }
  await joinGroup(sluice, 'blocking', { lease_ms: HOUR_MS, retry_delay_ms: HOUR_MS, ...settings })
  await sluice.job(second).cancel()
  await delay(5)
  const { leased, fail } = await leaseAll('blocking', 1, settings)
  await fail(leased[0]!)
  expect(await listed('blocking', { order: 'finished' })).toMatchObject([
    { state: 'failed' },
    { state: 'cancelled' },
  ])
})

test('the limit on searched bytes covers all partitions, and the search continues in order', async () => {
  await sluice.createTopic('large', { partitions: 16 })
  await joinGroup(sluice, 'large')
  const ids: string[] = []
  for (let n = 0; n < 96; n++) {
    const value = 'x'.repeat(400_000) + (n % 19 === 0 ? 'needle' : '')
    const job = sluice.job(await sluice.publish('large', value, { key: `k${n}` }))
    await job.cancel()
    await delay(2)
    if (n % 19 === 0) ids.push(job.id)
  }
  for (const order of ['partition', 'oldest', 'newest', 'finished']) {
    const pages = await pagesOf('large', `state=cancelled&text=needle&order=${order}`)
    expect([order, pages.length > 1]).toEqual([order, true])
    const expected = { partition: ids.toSorted(), oldest: ids }[order] ?? ids.toReversed()
    expect(order === 'partition' ? pages.flat().sort() : pages.flat()).toEqual(expected)
  }
})
