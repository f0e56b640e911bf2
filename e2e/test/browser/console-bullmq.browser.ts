import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { sluiceBackend } from '@sluice/bullmq'
import { Sluice } from '@sluice/client'
import { Queue, setDefaultBackendFactory, Worker } from 'bullmq'
import { ADMIN_KEY, cluster, keyFor, open, setUpConsole } from './console-session.js'

const connection = {}
const TOKEN = 'token'

let sluice: Sluice
const ids = { failed: '', large: '' }

afterAll(() => sluice.close())
setUpConsole()
beforeAll(async () => {
  sluice = new Sluice(`http://127.0.0.1:${cluster.port}`, { key: ADMIN_KEY })
  setDefaultBackendFactory(sluiceBackend(sluice))
  const [queue, worker] = [new Queue('mail', { connection }), new Worker('mail', null, { connection })]
  // The id of a job that was delayed is a ticket, which differs from its position.
  ids.failed = (await queue.add('send', { step: 'original' }, { priority: 100, delay: 1 })).id!
  const next = async () => {
    for (;;) {
      const job = (await worker.getNextJob(TOKEN)) as Awaited<ReturnType<Worker['getNextJob']>> | undefined
      if (job !== undefined) return job
    }
  }
  const failing = await next()
  await failing.updateData({ step: 'earlier' })
  await failing.updateData({ step: 'latest' })
  await failing.log('a row')
  await failing.moveToFailed(new Error('no paper'), TOKEN, false)
  ids.large = (await queue.add('render', {})).id!
  await (await next()).moveToCompleted(`large${'x'.repeat(70_000)}`, TOKEN, false)
  await Promise.all([queue.close(), worker.close()])
  await Promise.all(['forgotten', 'deleted.bullmq-notes'].map((topic) => sluice.publish(topic, 'value')))
}, 60_000)

const pathOf = (view: string): string => `jobs/mail/workers/${encodeURIComponent(view)}`

test("a queue's side topics are not listed as waiting for a worker, unless the queue is gone", async () => {
  const page = await open('jobs')
  const table = page.getByRole('table', { name: 'Topics without a group' })
  await table.getByRole('link', { name: 'forgotten' }).waitFor()
  expect((await table.getByRole('link').allInnerTexts()).sort()).toEqual([
    'deleted.bullmq-notes',
    'forgotten',
  ])
})

test("a failed job has BullMQ's priority, and its page has its current and its original data", async () => {
  const page = await open(pathOf('failed'))
  await page.getByText("Lists and searches use each job's original data").waitFor()
  await page.getByText('BullMQ priority 100 (stored as -100').waitFor()
  await page.getByRole('link', { name: 'send', exact: true }).click()
  expect(await page.getByRole('region', { name: 'Current data' }).innerText()).toContain('latest')
  await page.locator('.messages').getByText('original').waitFor()
})

test('a result that is a note is shown, and unchanged data is not repeated', async () => {
  const page = await open(pathOf(ids.large))
  expect(await page.getByRole('region', { name: 'Result in BullMQ' }).innerText()).toContain('largexxx')
  expect(await page.getByRole('region', { name: 'Current data' }).count()).toBe(0)
})

test('a key that may not read the notes is told that the data can have changed', async () => {
  const page = await open(pathOf(ids.failed), (await keyFor('consume:mail')).key)
  expect(await page.getByRole('region', { name: 'Current data' }).innerText()).toContain(
    'may receive other data',
  )
})
