import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { until } from '@sluice/foundation/testing'
import type { Page } from 'playwright-core'
import { sampleJobs } from '../api/sample-jobs.js'
import {
  ADMIN_KEY,
  call,
  click,
  cluster,
  confirm,
  keyFor,
  MARKUP,
  open,
  setUpConsole,
} from './console-session.js'

const TEXT = `${MARKUP}${'W'.repeat(150)}`

let sluice: Sluice
afterAll(() => sluice.close())
setUpConsole()
beforeAll(() => {
  sluice = new Sluice(`http://127.0.0.1:${cluster.port}`, { key: ADMIN_KEY })
})

const follow = (page: Page, name: string): Promise<void> =>
  page.getByRole('link', { name, exact: true }).click()

const openTab = (page: Page, title: string): Promise<void> =>
  page.getByRole('link', { name: new RegExp(`^${title} `) }).click()

async function find(page: Page, by: string, text: string): Promise<void> {
  await page.getByLabel('Find by').selectOption(by)
  await page.getByLabel('Search for').fill(text)
  await click(page, 'Find')
}

/** Creates a topic with one partition and the group `workers`, and returns the fields that name the group's consumer. */
async function createQueue(topic: string): Promise<object> {
  await call('POST', '/topics', { topic, partitions: 1 })
  const { consumer_id } = await sluice.request('POST', '/consumer/register', {
    topic,
    group: 'workers',
    ack: 'each',
  })
  return { topic, consumer_id }
}

async function failNext(consumer: object, error: string): Promise<void> {
  const { ack_id, job_id } = await sluice.request('POST', '/consumer/consume', {
    ...consumer,
    wait_ms: 10_000,
  })
  await call('POST', '/consumer/nack', { ...consumer, ack_ids: [ack_id], error, dead_letter: true })
  await until(async () => (await sluice.job(job_id as string).status()).state === 'failed', 30_000)
}

async function titlesOf(page: Page): Promise<string[]> {
  await page.getByRole('article').first().waitFor()
  return page.locator('.job-title a').allInnerTexts()
}

test('jobs are listed by state with their values as text, and are retried and cancelled', async () => {
  const { ids, stateOf } = await sampleJobs(sluice, 'listed', TEXT)
  const page = await open('jobs')
  await follow(page, 'listed workers')
  const active = page.getByRole('article', { name: ids.active })
  expect(await active.innerText()).toContain(`1 attempt\nworker ${MARKUP}`)
  expect(await active.getByRole('progressbar').getAttribute('value')).toBe('40')
  expect((await active.boundingBox())!.y).toBeLessThanOrEqual(220)
  await click(active, 'Cancel job')
  expect(await confirm(page, 'Cancel job')).toMatch(/^status: The handler is being asked to stop/)
  await active.getByText('cancelling').waitFor()
  for (const [tab, state, afterwards] of [
    ['Retrying', 'retrying', 'waiting for a worker'],
    ['Failed', 'failed', 'No failed jobs.'],
  ] as const) {
    await openTab(page, tab)
    const job = page.getByRole('article', { name: ids[state] })
    expect(await job.locator('.job-error').innerText()).toBe(TEXT)
    await click(job, 'Retry now')
    expect(await confirm(page, 'Retry now')).toMatch(/^status: Queued the job/)
    await page.getByText(afterwards).waitFor()
  }
  expect(await stateOf('failed')).toBe('waiting')
  await click(page, 'Pause')
  expect(await confirm(page, 'Pause')).toMatch(/^status/)
  await page.getByText('This group is paused.').waitFor()
  await follow(page, 'Keys')
  await page.getByRole('row', { name: `${TEXT} 3 1 listed.1` }).waitFor()
})

test('every state has a tab with its count, and a selection or all jobs of a key are cancelled', async () => {
  const { ids, stateOf } = await sampleJobs(sluice, 'bulk', TEXT)
  await sluice.publish('bulk', MARKUP, { key: TEXT, delayMs: 3_600_000 })
  await sluice.publishAll('bulk', [
    { value: 'a', key: 'other' },
    { value: 'b', key: 'other' },
  ])
  const page = await open('jobs/bulk/workers/delayed')
  await page.getByRole('link', { name: 'Waiting 3' }).waitFor()
  expect(await page.locator('.tabs a').allTextContents()).toEqual(
    expect.arrayContaining(['Delayed 1', 'Active 1', 'Retrying 1', 'Completed 1', 'Failed 1', 'Cancelled 0']),
  )
  expect(await page.locator('.job-payload').innerText()).toBe(`payload ${MARKUP}`)
  await openTab(page, 'Failed')
  await page.getByText('Stack trace').click()
  expect(await page.locator('.stack pre').innerText()).toBe(TEXT)
  await openTab(page, 'Completed')
  expect(await page.getByRole('article', { name: ids.completed }).innerText()).toMatch(
    /published (now|.* ago)\nstarted (now|.* ago)\nfinished (now|.* ago)[^]*payload completed value\s+result \{"text":"<img/,
  )
  await openTab(page, 'Waiting')
  await page.getByRole('article', { name: ids.waiting }).waitFor()
  await find(page, 'Message key', 'other')
  await page.getByText('The counts include jobs that do not match.').waitFor()
  await page.getByLabel('Select this page').check()
  await click(page, 'Cancel selected')
  expect(await confirm(page, 'Cancel selected')).toBe('status: Cancelled 2 jobs.')
  await follow(page, 'Clear search')
  await openTab(page, 'Waiting')
  await page.getByRole('article', { name: ids.failed }).waitFor({ state: 'detached' })
  await follow(page, TEXT)
  await follow(page, 'All')
  await page.getByRole('article', { name: ids.failed }).waitFor()
  await click(page, 'Retry all')
  expect(await confirm(page, 'Retry all')).toBe('status: Retried 2 jobs.')
  await click(page, 'Cancel all')
  expect(await confirm(page, 'Cancel all')).toBe(
    'status: Cancelled 4 jobs. Still cancelling, and may complete: 1 job.',
  )
  expect(await stateOf('waiting')).toBe('cancelled')
})

test('a job is found by its id or dedup key, and an action that comes too late is shown as a failure', async () => {
  const { ids, settleActive } = await sampleJobs(sluice, 'found', TEXT)
  const page = await open(`jobs/found/workers/${ids.active}`)
  await click(page, 'Cancel job')
  await settleActive('ack')
  expect(await confirm(page, 'Cancel job')).toMatch(
    /^alert: The job was not cancelled. Its state is completed/,
  )
  await find(page, 'Job id', ids.retrying)
  await click(page, 'Retry now')
  await sluice.job(ids.retrying).cancel()
  expect(await confirm(page, 'Retry now')).toMatch(/^alert: The job was not retried. Its state is cancelled/)
  await find(page, 'Job id', 'nonsense')
  await page.getByRole('alert').getByText('INVALID_REQUEST').waitFor()
  await find(page, 'Job id', 'found.1:0:1')
  await page.getByText('This job does not exist').waitFor()
  await page.getByText("This job's message is not stored.").waitFor()
  await find(page, 'Dedup key', 'completed/1')
  await follow(page, 'Open the newest')
  await page.getByRole('heading', { name: 'Message' }).waitFor()
  await page.getByText('completed value').waitFor()
  await page.locator('.json > summary').click()
  expect(await page.locator('.json-leaf').innerText()).toBe(`"text": ${JSON.stringify(TEXT)}`)
})

test('a key that may only consume can pause the group, end a backoff and cancel a delayed job, but cannot redrive, discard, move a job or change a schedule', async () => {
  const { ids } = await sampleJobs(sluice, 'scoped', TEXT)
  const page = await open('jobs', (await keyFor('consume:scoped')).key)
  await page.getByLabel('Topic').fill('scoped')
  await click(page, 'Show jobs')
  for (const [label, paused, state] of [
    ['Pause', true, 'visible'],
    ['Resume', false, 'detached'],
  ] as const) {
    await click(page, label)
    expect(await confirm(page, label)).toMatch(/^status/)
    await page.getByText('This group is paused.').waitFor({ state })
    expect(await call('GET', '/topics/scoped/groups/workers')).toMatchObject({ paused })
  }
  await openTab(page, 'Retrying')
  await click(page, 'Retry now')
  expect(await confirm(page, 'Retry now')).toMatch(/^status/)
  await openTab(page, 'Failed')
  await page.getByRole('article', { name: ids.failed }).waitFor()
  expect(await page.getByRole('button').allInnerTexts()).toEqual(['Pause', 'Find'])
  expect(await page.locator('header nav a').allInnerTexts()).toEqual(['Jobs', 'Schedules', 'API'])
  await sluice.publish('scoped', 'later', { delayMs: 3_600_000 })
  await sluice.schedule('scoped', 'daily', { every: 86_400_000 }, 'tick')
  await openTab(page, 'Delayed')
  await page.getByText('later').waitFor()
  expect(await page.getByRole('button').allInnerTexts()).toEqual([
    'Pause',
    'Find',
    'Cancel all',
    'Cancel job',
  ])
  await click(page, 'Cancel job')
  expect(await confirm(page, 'Cancel job')).toBe('status: Cancelled the job.')
  await follow(page, 'Schedules')
  await page.getByRole('article', { name: 'daily' }).waitFor()
  expect(await page.getByRole('button').count()).toBe(0)
})

test("a topic without a group shows its messages in the browser's time zone, and its jobs once a worker starts", async () => {
  await sluice.publish('early', MARKUP)
  await sluice.publish('early', 'tomorrow', { delayMs: 86_400_000 })
  const page = await open('jobs', ADMIN_KEY, 'Asia/Tokyo')
  await follow(page, 'early')
  await page.getByRole('heading', { name: 'Waiting messages: 1' }).waitFor()
  await page.getByText('tomorrow').waitFor()
  expect(await page.locator('.messages pre').innerText()).toBe(MARKUP)
  expect(await page.locator('.messages time').innerText()).toMatch(/ GMT\+9$/)
  expect(await page.locator('footer').innerText()).toBe('Time zone: Asia/Tokyo')
  expect(await page.getByRole('alert').count()).toBe(0)
  await call('POST', '/consumer/register', { topic: 'early', group: 'workers', ack: 'each' })
  await page.getByRole('article').getByText(MARKUP).waitFor()
})

test('the limits per key and the result retention are edited, and shown with the jobs', async () => {
  await call('POST', '/topics', { topic: 'limited' })
  await call('POST', '/consumer/register', {
    topic: 'limited',
    group: 'tenants',
    ack: 'each',
    order: 'fair',
    key_rate_limit: 5,
  })
  const page = await open('groups/tenants')
  await page.getByText('Edit settings').click()
  await page.getByLabel('Concurrency per key').fill('4')
  await page.getByLabel('Rate per key').fill('')
  await page.getByLabel('Result retention').fill('3600000')
  await click(page, 'Save')
  expect(await confirm(page, 'Save')).toBe('status: Saved the settings of tenants in limited.')
  await follow(page, 'Jobs by state')
  await page.getByText('Order: fair · Concurrency per key: 4 · Result retention: 1 hour').waitFor()
})

test('a schedule runs now, also after a page of delayed messages, and a skipped run is shown as a failure', async () => {
  const monthsAway = new Date().getUTCMonth() < 6 ? '0 0 1 10 *' : '0 0 1 4 *'
  await sluice.schedule('ticks', 'yearly', { cron: monthsAway, overlap: 'skip' }, 'tick')
  await call('POST', '/consumer/register', { topic: 'ticks', group: 'workers', ack: 'each' })
  await Promise.all(
    Array.from({ length: 50 }, () => sluice.publish('ticks', 'later', { delayMs: 3_600_000 })),
  )
  const page = await open('topics/ticks')
  await page.getByText('Skip: waits for workers').waitFor()
  await click(page, 'Run now')
  expect(await confirm(page, 'Run now')).toMatch(/^status: Published job ticks\.\d+:0:/)
  await click(page, 'Run now')
  expect(await confirm(page, 'Run now')).toMatch(/^alert: Nothing was published.* in group workers/)
  const { messages } = await call<ResponseOf<'browseMessages'>>('GET', '/topics/ticks/messages')
  expect(messages).toMatchObject([{ message: 'tick' }])
})

test('jobs have titles, are found by title, payload and header, and the latest failure comes first', async () => {
  const consumer = await createQueue('titled')
  await sluice.publish('titled', 'a', { headers: { name: TEXT, type: 'mail' }, dedupKey: MARKUP })
  await sluice.publish('titled', MARKUP, { headers: { type: 'invoice' }, dedupKey: 'unused' })
  await sluice.publish('titled', 'c', { dedupKey: 'order-7' })
  const { id } = sluice.job(await sluice.publish('titled', 'd'))
  const page = await open('jobs/titled/workers/waiting')
  expect(await titlesOf(page)).toEqual([TEXT, 'invoice', 'order-7', id])
  for (const [by, text, titles, gone] of [
    ['Header', 'type', ['invoice', TEXT], id],
    ['Payload', MARKUP, ['invoice'], TEXT],
    ['Any text', 'der-7', ['order-7'], 'invoice'],
    ['Any text', 'voic', ['invoice'], 'order-7'],
    ['Header', `name=${TEXT}`, [TEXT], 'invoice'],
  ] as const) {
    await find(page, by, text)
    await page.getByRole('link', { name: gone }).waitFor({ state: 'detached' })
    expect(await titlesOf(page)).toEqual(titles)
    await click(page, 'Cancel all')
    await page.getByRole('dialog').getByText(`Found ${titles.length} job`).waitFor()
    await click(page, 'Back')
  }
  await find(page, 'Any text', id)
  await page.getByRole('heading', { name: `Job ${id}` }).waitFor()
  const consume = () => sluice.request('POST', '/consumer/consume', { ...consumer, wait_ms: 10_000 })
  const [first, second] = [await consume(), await consume()]
  for (const [{ ack_id }, key] of [
    [second, 'unused'],
    [first, MARKUP],
  ] as const) {
    await call('POST', '/consumer/nack', { ...consumer, ack_ids: [ack_id], dead_letter: true })
    await call('GET', `/topics/titled/jobs/key:${encodeURIComponent(key)}?wait_ms=10000`)
  }
  expect(await titlesOf(await open('jobs/titled/workers/failed'))).toEqual([TEXT, 'invoice'])
})

test('failed jobs are discarded singly, by a part of their error, and no more than were confirmed', async () => {
  const consumer = await createQueue('cleared')
  const fail = async (name: string, error: string): Promise<void> => {
    await sluice.publish('cleared', 'v', { headers: { name } })
    await failNext(consumer, error)
  }
  for (const name of ['a', 'b']) await fail(name, 'connect ECONNREFUSED')
  for (const name of ['c', 'd', 'e']) await fail(name, 'Mailbox is full')
  const page = await open('jobs/cleared/workers/failed')
  const dialog = page.getByRole('dialog')
  await click(page.getByRole('article').first(), 'Discard job')
  expect(await confirm(page, 'Discard job')).toBe('status: Discarded the job.')
  await find(page, 'Any text', 'REFUSED')
  await page.getByText('Matches in all states').waitFor()
  expect(await titlesOf(page)).toEqual(['b', 'a'])
  await click(page, 'Discard all')
  await dialog.getByText('Found 2 jobs.').waitFor()
  expect(await dialog.innerText()).toMatch(
    /^Discard the failed jobs of workers in cleared .* contains REFUSED\?/,
  )
  expect(await confirm(page, 'Discard all')).toBe('status: Discarded 2 jobs.')
  await follow(page, 'Clear search')
  await page.getByText('No active jobs.').waitFor()
  await openTab(page, 'Failed')
  await page.getByRole('link', { name: 'd', exact: true }).waitFor()
  expect(await titlesOf(page)).toEqual(['d', 'c'])
  await click(page, 'Discard all')
  await dialog.getByText('Found 2 jobs.').waitFor()
  await fail('late', 'Mailbox is full')
  expect(await confirm(page, 'Discard all')).toBe('status: Discarded 2 jobs.')
  await page.getByRole('link', { name: 'd', exact: true }).waitFor({ state: 'detached' })
  expect(await titlesOf(page)).toEqual(['late'])
})

test('completed jobs are discarded singly, and all at once from their tab', async () => {
  await sluice.publishAll('done', [{ value: 'a' }, { value: 'b' }, { value: 'c' }])
  const worker = sluice.work('done', () => undefined)
  await until(async () => (await sluice.countJobs('done')).completed.count === 3, 30_000)
  await worker.close()
  const page = await open('jobs/done/workers/completed')
  await click(page.getByRole('article').first(), 'Discard job')
  expect(await confirm(page, 'Discard job')).toBe('status: Discarded the job.')
  await click(page, 'Discard all')
  await page.getByRole('dialog').getByText('Found 2 jobs.').waitFor()
  expect(await confirm(page, 'Discard all')).toBe('status: Discarded 2 jobs.')
})

test('a passed deadline is shown, and a retry says how many of the jobs have expired', async () => {
  const consumer = await createQueue('overdue')
  for (const value of [1, 2]) await sluice.publish('overdue', value, { expiresAt: new Date('2001-01-01') })
  await sluice.publish('overdue', 3, { expiresInMs: 3_600_000 })
  // A handler can fail with the error of an expired job.
  await failNext(consumer, 'expired')
  await until(async () => (await sluice.countJobs('overdue')).failed.count === 3, 60_000)
  const page = await open('jobs/overdue/workers/failed')
  await page.getByText(/^deadline in \d+ min$/).waitFor()
  const passed = page.getByText(/^deadline passed \d+ days ago$/)
  expect(await passed.count()).toBe(2)
  expect(await passed.first().locator('time').getAttribute('title')).toBe('2001-01-01 00:00:00.000 UTC')
  await click(page.getByRole('article').filter({ has: passed }).first(), 'Retry now')
  await page.getByText('1 job has expired. A retry runs it despite its deadline.').waitFor()
  await click(page, 'Cancel')
  await click(page, 'Retry all')
  await page.getByText('Found 3 jobs.').waitFor()
  await page.getByText('2 jobs have expired. A retry runs them despite their deadline.').waitFor()
})

test('control characters are shown as escapes, and right-to-left text is unchanged', async () => {
  const [sent, shown, hebrew] = ['a\u202egpj\u2067.exe', String.raw`a\u202egpj\u2067.exe`, 'שלום\u200f עולם!']
  const consumer = await createQueue('reversed')
  await sluice.publish('reversed', sent, { key: sent, dedupKey: `${sent}1`, headers: { name: sent } })
  await failNext(consumer, sent)
  await sluice.publish('reversed', 'v', { headers: { name: hebrew } })
  const page = await open('jobs/reversed/workers/all')
  expect(await titlesOf(page)).toEqual([hebrew, shown])
  expect((await page.locator('main').innerText()).split(shown)).toHaveLength(6)
  await page.locator('.job-title a').last().click()
  await page.locator('.messages pre').waitFor()
  expect(await page.locator('.messages pre').innerText()).toBe(shown)
  expect(await page.locator('main').innerText()).not.toMatch(/[\u202e\u2067]/)
})

test('a delayed job shows its payload and deadline, and is moved in local time and run now', async () => {
  await createQueue('moved')
  const day = new Date(Date.now() + 3 * 86_400_000).toISOString().slice(0, 10)
  const options = { delayMs: 3_600_000, expiresAt: new Date(`${day}T12:00Z`), headers: { name: MARKUP } }
  const job = sluice.job(await sluice.publish('moved', TEXT.repeat(5), options))
  const page = await open('jobs/moved/workers/delayed', ADMIN_KEY, 'Asia/Tokyo')
  await follow(page, MARKUP)
  expect(await page.locator('.messages pre').innerText()).toBe(TEXT.repeat(5))
  await page.getByText(`(${day} 21:00:00.000 GMT+9)`).waitFor()
  await click(page, 'Move')
  await page.getByLabel('Due at (Asia/Tokyo)').fill(`${day}T10:30`)
  expect(await confirm(page, 'Move')).toBe(`status: Moved the job to ${day} 10:30:00.000 GMT+9.`)
  const late = await open(`jobs/moved/workers/${job.id}`)
  await late.getByText(new RegExp(`^due in \\d+ (days|h) \\(${day} 01:30:00.000 UTC`)).waitFor()
  await click(late, 'Move')
  await click(page, 'Run now')
  expect(await confirm(page, 'Run now')).toBe('status: The job is due now.')
  await page.locator('.job-facts').getByText('waiting').waitFor()
  await page.getByText(`published as ${job.id}`).waitFor()
  expect(await confirm(late, 'Move')).toMatch(/^alert: .*JOB_NOT_DELAYED$/)
})

test('a delayed job is cancelled for its own group, unless every group is chosen', async () => {
  await call('POST', '/topics', { topic: 'shared', partitions: 1 })
  for (const group of ['workers', 'audit', 'mail'])
    await call('POST', '/consumer/register', { topic: 'shared', group, ack: 'each' })
  const { id } = sluice.job(await sluice.publish('shared', 'v', { delayMs: 3_600_000 }))
  const own = await open(`jobs/shared/workers/${id}`)
  await click(own, 'Cancel job')
  expect(await confirm(own, 'Cancel job')).toBe('status: Cancelled the job.')
  const all = await open(`jobs/shared/audit/${id}`)
  await click(all, 'Cancel job')
  await all.getByRole('dialog').getByLabel('for every group').check()
  expect(await confirm(all, 'Cancel job')).toMatch(/also affects: mail\.$/)
})

test('a delayed job that other groups share is moved only if every group is chosen', async () => {
  await call('POST', '/topics', { topic: 'shared-move', partitions: 1 })
  for (const group of ['workers', 'audit'])
    await call('POST', '/consumer/register', { topic: 'shared-move', group, ack: 'each' })
  const { id } = sluice.job(await sluice.publish('shared-move', 'v', { delayMs: 3_600_000 }))
  for (const label of ['Move', 'Run now']) {
    const own = await open(`jobs/shared-move/workers/${id}`)
    await click(own, label)
    expect(await confirm(own, label)).toMatch(/^alert: .*JOB_SHARED$/)
    const all = await open(`jobs/shared-move/workers/${id}`)
    await click(all, label)
    await all.getByRole('dialog').getByLabel('for every group').check()
    expect(await confirm(all, label)).toMatch(/^status: /)
  }
})

test('a whole queue is counted first, and its cancellation resumes after a stop and after an error', async () => {
  // One request does not reach this many partitions.
  await call('POST', '/topics', { topic: 'flood', partitions: 34 })
  for (const group of ['workers', 'audit'])
    await call('POST', '/consumer/register', { topic: 'flood', group, ack: 'each' })
  await sluice.publishAll(
    'flood',
    Array.from({ length: 100 }, (_, i) => ({ value: 'v', key: `k${i}` })),
  )
  await sluice.publish('flood', 'shared', { delayMs: 3_600_000 })
  const page = await open('jobs/flood/workers/waiting')
  const dialog = page.getByRole('dialog')
  await click(page, 'Cancel all')
  await dialog.getByText('Found 100 jobs.').waitFor()
  await dialog.getByLabel('delayed', { exact: true }).check()
  await dialog.getByText('Found 101 jobs.').waitFor()
  expect(await dialog.innerText()).not.toContain('audit')
  await dialog.getByLabel('for every group').check()
  await dialog.getByText('also affects: audit').waitFor()
  // The group is named during the count, whose requests the route below must not intercept.
  await dialog.getByText('Found 101 jobs.').waitFor()
  expect(await call('GET', '/topics/flood/job-counts')).toMatchObject({
    waiting: { count: 100 },
    delayed: { count: 1 },
  })
  const cursors: unknown[] = []
  await page.route('**/cancel-jobs', async (route) => {
    const turn = cursors.push(route.request().postDataJSON().after)
    if (turn === 1) await click(dialog, 'Stop')
    await (turn === 2 ? route.abort() : route.continue())
  })
  await click(dialog, 'Cancel all')
  await dialog.getByText('STOPPED').waitFor()
  expect(await dialog.getByRole('progressbar').getAttribute('max')).toBe('101')
  await click(dialog, 'Resume')
  await dialog.getByText('UNREACHABLE').waitFor()
  expect(await confirm(page, 'Resume')).toMatch(/^status: Cancelled at least 101 jobs.* affects: audit\.$/)
  expect(cursors.slice(0, 3)).toEqual([undefined, expect.any(String), cursors[1]])
  await page.getByText('No waiting jobs.').waitFor()
})

test('waiting jobs are listed in the order of their delivery, or by age at the limit of prioritised jobs', async () => {
  await createQueue('ranked')
  for (const [dedupKey, priority] of [
    ['low', -1],
    ['plain', 0],
    ['high', 5],
  ] as const)
    await sluice.publish('ranked', 'v', { dedupKey, priority })
  const page = await open('jobs/ranked/workers/waiting')
  expect(await titlesOf(page)).toEqual(['high', 'plain', 'low'])
  await page.route(/order=delivery/, (route) => route.fulfill({ status: 400, json: { code: 'JOB_LIMIT' } }))
  await page.reload()
  expect(await titlesOf(page)).toEqual(['low', 'plain', 'high'])
})

test('the page of all schedules pauses, resumes and runs one, and shows that its last run failed', async () => {
  const consumer = await createQueue('reports')
  await sluice.schedule(
    'reports',
    'digest',
    { every: 86_400_000, startAt: new Date(Date.now() + 3_600_000), limit: 5 },
    MARKUP,
  )
  const page = await open('schedules')
  const row = page.getByRole('article', { name: 'digest' })
  expect(await row.innerText()).toMatch(
    /active[^]*next run in \d+ min \(20[^]*ticks 0 of 5\s[^]*payload <img/,
  )
  await click(row, 'Pause')
  expect(await confirm(page, 'Pause')).toBe('status: Paused the schedule.')
  await row.getByText('next run').waitFor({ state: 'detached' })
  await click(row, 'Resume')
  expect(await confirm(page, 'Resume')).toMatch(/^status: Resumed the schedule. Its next run is at 20/)
  await click(row, 'Run now')
  expect(await confirm(page, 'Run now')).toMatch(/^status: Published job reports/)
  await row.getByRole('link', { name: 'waiting' }).waitFor()
  await failNext(consumer, 'No recipients')
  await page.reload()
  await row.getByRole('link', { name: 'failed' }).waitFor()
  await row.getByText('last run').getByRole('link').click()
  expect(await page.locator('.messages pre').innerText()).toBe(MARKUP)
})

test("a job's own options are published, and shown for jobs and schedules", async () => {
  await createQueue('urgent')
  await sluice.schedule('urgent', 'hourly', { every: 3_600_000, priority: 7, retryJitter: false }, 'tick')
  const page = await open('schedules')
  await page.getByText('priority 7, no jitter').waitFor()
  await follow(page, 'urgent')
  await page.getByRole('cell', { name: 'priority 7, no jitter' }).waitFor()
  await page.getByText('Publish a message').click()
  const form = page.getByRole('form', { name: 'Publish' })
  await form.getByLabel('Message', { exact: true }).fill('now')
  await form.getByLabel('Priority').fill('-2')
  await form.getByLabel('Maximum deliveries').fill('3')
  await click(form, 'Publish')
  await page.getByText(/^Published to/).waitFor()
  const list = await open('jobs/urgent/workers/waiting')
  expect(await list.getByRole('article').innerText()).toContain('maximum deliveries 3\npriority -2')
})
