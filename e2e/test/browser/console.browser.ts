import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { openBrowser } from '../../src/harness/browser.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'

type Browser = Awaited<ReturnType<typeof openBrowser>>
type Page = Awaited<ReturnType<Browser['newPage']>>

const PHONE = { width: 390, height: 780 }

/** Serves an empty page. Under the name 127.0.0.1 its origin is allowed, and under the name localhost it is not. */
const site = createServer((_request, response) =>
  response.setHeader('content-type', 'text/html').end('<body>'),
)
const siteAt = (name: string): string => `http://${name}:${(site.address() as AddressInfo).port}`

let cluster: LocalCluster
let browser: Browser
let requests: string[] = []
let complaints: string[] = []

beforeAll(async () => {
  await once(site.listen(0, '127.0.0.1'), 'listening')
  cluster = await LocalCluster.start({
    single: true,
    brokers: 3,
    env: { SLUICE_ALLOWED_ORIGINS: siteAt('127.0.0.1') },
  })
  browser = await openBrowser()
}, 90_000)

afterEach(async () => {
  for (const context of browser.contexts()) await context.close()
  const origin = `http://127.0.0.1:${cluster.port}/`
  expect(requests.filter((url) => !url.startsWith(origin) && !url.startsWith('data:'))).toEqual([])
  // A cluster that never moved replicas has no plan to show.
  expect(complaints.filter((text) => !text.includes('404'))).toEqual([])
  requests = []
  complaints = []
})

afterAll(async () => {
  await browser.close()
  site.close()
  await cluster.destroy()
})

async function open(path: string, viewport = { width: 1100, height: 800 }): Promise<Page> {
  const context = await browser.newContext({ viewport })
  const page = await context.newPage()
  page.on('request', (request) => requests.push(request.url()))
  page.on('console', (message) => complaints.push(message.text()))
  page.on('pageerror', (error) => complaints.push(error.message))
  await page.goto(`http://127.0.0.1:${cluster.port}/${path}`)
  return page
}

const isWiderThanWindow = (page: Page): Promise<boolean> =>
  page.evaluate('document.documentElement.scrollWidth > window.innerWidth')

test('a user creates a topic, publishes to it, sees the message as text, and deletes the topic', async () => {
  const page = await open('console')
  await page.getByText('brokers, all alive').waitFor()
  await page.getByRole('link', { name: 'Topics', exact: true }).click()
  await page.getByText('No topics yet').waitFor()
  await page.getByLabel('Name').fill('orders')
  await page.getByLabel('Partitions').fill('2')
  await page.getByRole('button', { name: 'Create' }).click()
  await page.getByRole('link', { name: 'orders' }).click()

  const text = '<img src="x" onerror="document.title = 1">'
  await page.getByText('Publish a message').click()
  await page.getByLabel('Message', { exact: true }).fill(text)
  const publishing = page.getByRole('form', { name: 'Publish' })
  await publishing.getByLabel('Key').fill('a & b')
  await page.getByRole('button', { name: 'Publish' }).click()
  await page.getByText(/^Published to orders\.[12] at offset 0\.$/).waitFor()

  const looking = page.locator('section', { hasText: 'From offset' })
  await looking.getByLabel('Key').fill('a & b')
  await looking.getByRole('button', { name: 'Search' }).click()
  await page.getByText('Searched 1 of 1 message,').waitFor()
  expect(await page.locator('.messages pre').innerText()).toBe(text)
  expect(await page.locator('.messages code').innerText()).toBe('a & b')
  expect(await page.title()).toBe('Sluice')
  await looking.getByLabel('Key').fill('nobody')
  await looking.getByRole('button', { name: 'Search' }).click()
  await page.getByText('No messages found').waitFor()

  await page.getByRole('button', { name: 'Delete topic' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Delete topic' }).click()
  await page.getByText('No topics yet').waitFor()
})

test('the page of a compacted topic does not claim unlimited retention', async () => {
  await cluster.api.must('POST', '/topics', { topic_name: 'prices', retention_by_key: true })
  const page = await open('console/#/topics/prices')
  expect(await page.getByText('Retention:').textContent()).toContain('Retention: compacted by key ·')
})

test('a group shows its lag, and can be paused', async () => {
  await cluster.api.must('POST', '/topics', { topic_name: 'jobs' })
  const consumer = { topic_name: 'jobs', group: 'team/one', ack: 'each' }
  // A name may contain characters that are reserved in a URL.
  expect((await cluster.api.post('/consumer/register', consumer)).status).toBe(400)
  await cluster.api.must('POST', '/consumer/register', { ...consumer, group: 'team.one' })
  const page = await open('console/#/groups', PHONE)
  await page.getByRole('link', { name: 'team.one' }).click()
  await page.getByText(/: lag 0$/).waitFor()
  await page.getByRole('button', { name: 'Pause' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Pause' }).click()
  await page.getByText('Group team.one in jobs is paused').waitFor()
  await page.getByRole('button', { name: 'Close' }).click()
  await page.getByRole('button', { name: 'Resume' }).waitFor()
  expect(await isWiderThanWindow(page)).toBe(false)
})

test('the overview leads to a dead letter and to the group that it blocks, and has charts when it opens', async () => {
  const { api } = cluster
  const topic = 'invoices'
  const producer_id = await api.registerProducer(topic)
  const messages = Array.from({ length: 90 }, (_, i) => `invoice ${i}`)
  await api.must('POST', '/producer/produce', { producer_id, topic, messages })
  const settings = { topic, ack: 'each', order: 'partition', deliveries_max: 1, on_dead_letter: 'block' }
  const { consumer_id } = await api.must('POST', '/consumer/register', { ...settings, group: 'tax' })
  await api.must('POST', '/consumer/register', { ...settings, group: 'archive' })
  const { ack_id } = await api.must('POST', '/consumer/consume', { consumer_id, topic, member: 'one' })
  await api.must('POST', '/consumer/nack', { consumer_id, topic, ack_ids: [ack_id], error: 'no VAT id' })

  const page = await open('console', PHONE)
  await page.getByRole('link', { name: 'invoices.dead has 1 dead letter' }).waitFor()
  await page.getByRole('img', { name: /^Consumer lag since/ }).waitFor()
  expect(await isWiderThanWindow(page)).toBe(false)
  await page.getByRole('link', { name: 'Group tax in invoices is blocked by a dead letter' }).click()
  await page.getByRole('region', { name: 'Status' }).waitFor()
  await page.getByText(/^Its lag in invoices is 90 messages, and the oldest is \d+ s old/).waitFor()

  await page.getByRole('link', { name: 'Groups', exact: true }).click()
  await page.getByPlaceholder('Group or topic name').fill('invoices')
  await page.getByRole('button', { name: 'Failed' }).click()
  const column = (n: number) => page.locator(`tbody td:nth-child(${n})`).allInnerTexts()
  expect(await column(1)).toEqual(['tax\ninvoices', 'archive\ninvoices'])
  // The groups share the dead-letter topic.
  expect(await column(9)).toEqual(['1', '0'])
  await page.getByRole('button', { name: 'Failed' }).click()
  expect(await column(9)).toEqual(['0', '1'])
})

test('consumers without a group are listed with their health, page by page', async () => {
  await cluster.api.must('POST', '/topics', { topic_name: 'watched' })
  const ids = await Promise.all(Array.from({ length: 25 }, () => cluster.api.registerConsumer('watched')))
  const page = await open('console/#/clients', PHONE)
  const consumers = page.getByRole('region', { name: 'Consumers', exact: true })
  const rowOf = (id: number) => consumers.getByRole('row', { name: new RegExp(`^${id} alive`) })
  await rowOf(Math.min(...ids)).waitFor()
  expect(await rowOf(Math.max(...ids)).count()).toBe(0)
  await consumers.getByRole('button', { name: 'Next' }).click()
  await rowOf(Math.max(...ids)).waitFor()
  expect(await isWiderThanWindow(page)).toBe(false)
})

test('the dead clients of one topic can be filtered and deleted', async () => {
  const { api } = cluster
  const kept = await api.registerProducer('unpruned')
  const id = await api.registerProducer('pruned')
  await api.must('PATCH', '/settings', { dead_after_ms: { producer: 1000 } })
  const page = await open('console/#/clients')
  await page.getByLabel('Status').selectOption('dead')
  await page.getByRole('searchbox', { name: 'Topic' }).fill('pruned')
  await page.getByRole('row', { name: `${id} dead pruned` }).waitFor()
  await api.must('PATCH', '/settings', { dead_after_ms: { producer: 300_000 } })
  await page.getByRole('button', { name: 'Delete dead producers' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Delete dead producers' }).click()
  await page.getByText('Dead producers deleted: 1.').waitFor()
  await page.getByText('No producers match.').waitFor()
  expect(await api.must('GET', '/health-checks?topic=unpruned')).toMatchObject({
    health_checks: [{ id: kept }],
  })
})

test('the SQL page queries a broker, shows the results as text, and explains a rejection', async () => {
  const producer_id = await cluster.api.registerProducer('looked-at')
  const message = '<b>bold</b>'
  await cluster.api.must('POST', '/producer/produce', { producer_id, topic_name: 'looked-at', message })
  const page = await open('console/#/sql', PHONE)
  const run = async (query: string): Promise<void> => {
    await page.getByLabel('Query').fill(query)
    await page.getByRole('button', { name: 'Run' }).click()
  }
  await page.getByLabel('Broker').selectOption('2')
  // The message reaches the database shortly after its acknowledgement.
  await eventually(async () => {
    await run("SELECT value, NULL AS none FROM messages WHERE topic = 'looked-at'")
    await page.getByText('1 row', { exact: true }).waitFor({ timeout: 1000 })
  }, 20_000)
  expect(await page.locator('tbody td').allInnerTexts()).toEqual([message, 'NULL'])
  await run('SELECT snapshot FROM metadata_state')
  await page.getByRole('alert').getByText('permission denied for table metadata_state').waitFor()
  expect(await page.locator('tbody').count()).toBe(0)
  expect(await isWiderThanWindow(page)).toBe(false)
  complaints = complaints.filter((text) => !text.includes('400'))
})

test('with a thousand topics the page stays usable, and finds one by a part of its name', async () => {
  const names = Array.from({ length: 1000 }, (_, i) => `area-${i % 20}.topic-${i}`)
  for (let at = 0; at < names.length; at += 50)
    await Promise.all(
      names.slice(at, at + 50).map((name) => cluster.api.must('POST', '/topics', { topic_name: name })),
    )
  const page = await open('console/#/topics', PHONE)
  await page.getByText(/^1–50 of 1,0\d\d$/).waitFor()
  // Sorting covers all topics, not only those on the current page.
  await page.getByRole('button', { name: 'Messages' }).click()
  expect(await page.locator('tbody td').first().innerText()).toBe('invoices')
  expect(requests.filter((url) => url.includes('topic-777'))).toEqual([])
  await page.getByLabel('Search').fill('TOPIC-777')
  await page.getByRole('link', { name: 'area-17.topic-777' }).waitFor()
  expect(await page.locator('tbody tr').count()).toBe(1)
  expect(await isWiderThanWindow(page)).toBe(false)
}, 120_000)

test('the API page can send a request', async () => {
  const page = await open('docs')
  await page.getByText('Publish messages', { exact: true }).waitFor()
  await page.getByText('List brokers').click()
  await page.getByRole('button', { name: 'Execute' }).click()
  const response = page.locator('.live-responses-table')
  await response.getByText('"host": "127.0.0.1"').first().waitFor()
  expect(await response.locator('tbody .response-col_status').innerText()).toBe('200')
})

test('a page of another origin can link to the console, and can use the API only if its origin is allowed', async () => {
  const { api, port } = cluster
  const topic = 'cross-origin'
  const producer_id = await api.registerProducer(topic)
  await api.must('POST', '/producer/produce', { producer_id, topic, message: 'first' })
  const consumer = await api.registerConsumer(topic)
  const streamer = (await api.must('POST', '/consumer/register', { topic, ack: 'manual' }))['consumer_id']
  const url = `http://127.0.0.1:${port}`
  const consume = `${url}/consumer/consume?consumer_id=${consumer}&topic=${topic}`
  const stream = `${url}/consumer/stream?consumer_id=${String(streamer)}&topic=${topic}`
  const produce = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ producer_id, topic, message: 'second' }),
  }
  const tryEverything = `(async () => {
    const opens = (source) => new Promise((resolve) => {
      source.onopen = source.onerror = ({ type }) => { source.close(); resolve(type) }
    })
    const read = (url, init) => fetch(url, init).then((response) => response.json(), () => ({}))
    await fetch('${consume}', { mode: 'no-cors' }).catch(() => undefined)
    return [
      (await read('${consume}')).message,
      (await read('${url}/producer/produce', ${JSON.stringify(produce)})).offset,
      await opens(new EventSource('${stream}')),
      await opens(new WebSocket('${stream.replace('http', 'ws')}')),
    ]
  })()`
  const page = await browser.newPage()
  await page.goto(siteAt('localhost'))
  expect(await page.evaluate(tryEverything)).toEqual([undefined, undefined, 'error', 'error'])
  await page.setContent(`<a href="${url}/console">console</a>`)
  await page.getByRole('link').click()
  await page.getByText('brokers, all alive').waitFor()
  await page.goto(siteAt('127.0.0.1'))
  expect(await page.evaluate(tryEverything)).toEqual(['first', 1, 'open', 'open'])
})

test('the overview counts groups as their list does, and leads to the failed jobs of each', async () => {
  const { api } = cluster
  for (const topic of ['mails', 'texts']) {
    const producer_id = await api.registerProducer(topic)
    await api.must('POST', '/producer/produce', { producer_id, topic, message: `one of the ${topic}` })
    const settings = { group: 'senders', ack: 'each', deliveries_max: 1, dead_letter_topic: 'unsent' }
    const { consumer_id } = await api.must('POST', '/consumer/register', { topic, ...settings })
    const { ack_id } = await api.must('POST', '/consumer/consume', { consumer_id, topic })
    await api.must('POST', '/consumer/nack', { consumer_id, topic, ack_ids: [ack_id], error: `no ${topic}` })
  }
  const { groups } = await api.must('GET', '/group-stats')

  const page = await open('console', PHONE)
  await page.getByRole('link', { name: `${(groups as unknown[]).length} consumer groups` }).waitFor()
  const summary = page.getByRole('link', { name: 'unsent has 2 dead letters' })
  expect(await summary.getAttribute('href')).toMatch(/^#\/jobs\/(mails|texts)\/senders\/failed$/)
  await page.getByRole('link', { name: 'senders in texts', exact: true }).click()
  await page.getByText('no texts').waitFor()
})
