import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import type { Page } from 'playwright-core'
import { openBrowser } from '../../src/harness/browser.js'
import { BullmqProject } from '../../src/harness/bullmq-project.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import type { NodeProcess } from '../../src/harness/node-process.js'

/** The queue `letters` has no worker. Each job of `invoices` fails once, and those of `reminders` are delayed. */
const APPLICATION = `
  import { createBullBoard } from '@bull-board/api'
  import { BullMQAdapter } from '@bull-board/api/bullMQAdapter'
  import { ExpressAdapter } from '@bull-board/express'
  import { Queue, Worker } from 'bullmq'
  import express from 'express'

  const connection = { path: process.env.REDIS_SOCKET }
  const queues = ['letters', 'invoices', 'reminders'].map((name) => new Queue(name, { connection }))
  const [letters, invoices, reminders] = queues
  for (let i = 1; i <= 12; i++) await letters.add('job-' + i, { to: 'customer-' + i })
  for (let i = 1; i <= 3; i++) {
    await invoices.add('job-' + i, {})
    await reminders.add('job-' + i, {}, { delay: i * 3_600_000 })
  }

  const tried = new Set()
  async function print({ queueName, name }) {
    if (queueName === 'reminders' || tried.has(name)) return console.log(queueName, name)
    tried.add(name)
    throw new Error('out of paper')
  }
  for (const { name } of [invoices, reminders]) new Worker(name, print, { connection })

  const serverAdapter = new ExpressAdapter()
  createBullBoard({
    queues: queues.map((queue) => new BullMQAdapter(queue)),
    serverAdapter,
    options: { uiConfig: { pollingInterval: { forceInterval: 1 } } },
  })
  const server = express()
    .use(serverAdapter.getRouter())
    .listen(0, '127.0.0.1', () => console.log('port', server.address().port))`

const LIMIT_MS = 30_000

const closers = new Closers()
const failedRequests: string[] = []
let app: NodeProcess
let page: Page

beforeAll(async () => {
  const cluster = await LocalCluster.start({ single: true, brokers: 1 })
  closers.add('cluster', () => cluster.destroy())
  const project = await BullmqProject.create(
    `http://127.0.0.1:${cluster.port}`,
    { 'main.js': APPLICATION },
    closers,
  )
  app = project.start('main.js')
  await app.until(() => app.linesOf('port').length > 0)
  const baseURL = `http://127.0.0.1:${app.linesOf('port')[0]!}`
  const browser = await openBrowser()
  closers.add('browser', () => browser.close())
  page = await browser.newPage({ baseURL, locale: 'en-US' })
  // The page would load its fonts from the internet.
  await page.route(
    ({ origin }) => origin !== baseURL,
    (route) => route.abort(),
  )
  page.on('response', (response) => {
    if (response.url().includes('/api/') && response.status() >= 400)
      failedRequests.push(`${response.status()} ${response.url()}`)
  })
}, 300_000)

afterAll(() => closers.closeAll())

/** Waits until the page lists exactly the jobs with these numbers, in any order. */
async function untilListed(...numbers: number[]): Promise<void> {
  await eventually(async () => {
    const names = (await page.innerText('body')).match(/job-\d+/g) ?? []
    expect({ names: names.sort(), failedRequests }).toEqual({
      names: numbers.map((i) => `job-${i}`).sort(),
      failedRequests: [],
    })
  }, LIMIT_MS)
}

const confirm = (): Promise<void> => page.getByRole('button', { name: 'Confirm', exact: true }).click()

test('Bull Board lists the queues, pages through waiting jobs, and shows the data of one', async () => {
  await page.goto('/')
  await page.getByRole('link', { name: 'letters' }).first().click()
  await untilListed(12, 11, 10, 9, 8, 7, 6, 5, 4, 3)
  expect(await page.getByRole('link', { name: /^waiting\s*12$/i }).count()).toBe(1)
  await page.goto('/queue/letters?status=waiting&page=2')
  await untilListed(2, 1)
  await page.locator('a[href^="/queue/letters/"]').first().click()
  await untilListed(2)
  await page.getByText('customer-2').waitFor()
})

test.each([
  ['Retry', 'failed', 'invoices', 'out of paper'],
  ['Promote', 'delayed', 'reminders', 'job-2'],
])("Bull Board's %s runs one %s job, and then all of them", async (action, state, queue, detail) => {
  await page.goto(`/queue/${queue}?status=${state}`)
  await untilListed(1, 2, 3)
  await page.getByText(detail).first().waitFor()
  const actions = page.locator('[class^="jobActions"]')
  const card = page.locator('div', { has: actions, hasText: 'job-2' }).last()
  // A job's buttons have no accessible names, and the first one runs the job.
  await card.locator(actions).getByRole('button').first().click()
  await confirm()
  await untilListed(1, 3)
  await app.until(() => app.linesOf(queue).length > 0)
  expect(app.linesOf(queue)).toEqual(['job-2'])

  await page.getByRole('button', { name: `${action} all` }).click()
  await confirm()
  await untilListed()
  await page.goto(`/queue/${queue}?status=completed`)
  await untilListed(1, 2, 3)
  expect(await page.getByText('attempt #2').count()).toBe(state === 'failed' ? 3 : 0)
  expect(app.linesOf(queue).sort()).toEqual(['job-1', 'job-2', 'job-3'])
})
