import { execFile } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { promisify } from 'node:util'
import { runInNewContext } from 'node:vm'
import { beforeAll, describe, expect, test } from '@jest/globals'
import { examplesOf, pagesOf, ROOT, textOf } from './documented-code.js'

const SITE = path.join(ROOT, 'site/dist')

/** The columns of code that the style sheet fits in a window of 1360 pixels, as measured in Chromium. */
const COLUMNS_MAX = 120

interface SearchIndex {
  search(query: string): readonly { readonly id: string }[]
}

interface SiteData {
  readonly themeConfig: {
    readonly sidebar: unknown
    readonly search: {
      readonly options: { readonly miniSearch: { readonly options: object; readonly searchOptions: object } }
    }
  }
}

/** The HTML of each page, by its URL. */
const pages = new Map<string, string>()
let site: SiteData
let index: SearchIndex

const urlOf = (page: string): string =>
  `/${page.replace(/README\.md$/, 'index.md').replace(/\.md$/, '.html')}`

function chunkOf(prefix: string): string {
  const folder = path.join(SITE, 'assets/chunks')
  const name = readdirSync(folder).find((file) => file.startsWith(prefix))!
  return readFileSync(path.join(folder, name), 'utf8')
}

/** Loads the built index as the search box does, with the options that the browser receives. */
function loadIndex(): SearchIndex {
  const MiniSearch = createRequire(path.join(ROOT, 'site/package.json'))('minisearch') as {
    loadJSON(json: string, options: object): SearchIndex
  }
  const json = runInNewContext(
    chunkOf('@localSearchIndexroot.').replace(/export\{(\w+) as default\}/, '$1'),
  ) as string
  const { options, searchOptions } = site.themeConfig.search.options.miniSearch
  return MiniSearch.loadJSON(json, { ...options, searchOptions })
}

beforeAll(async () => {
  // Jest sets NODE_ENV, which Vite would use too.
  await promisify(execFile)('npm', ['run', 'docs'], {
    cwd: ROOT,
    env: { ...process.env, NODE_ENV: undefined },
  })
  for (const file of readdirSync(SITE, { recursive: true, encoding: 'utf8' }))
    if (file.endsWith('.html')) pages.set(`/${file}`, readFileSync(path.join(SITE, file), 'utf8'))
  site = runInNewContext(`${chunkOf('metadata.')}; window.__VP_SITE_DATA__`, { window: {} }) as SiteData
  index = loadIndex()
}, 900_000)

describe('the site', () => {
  test('has every page of the manual, and the files outside it that the manual links to', () => {
    const manual = pagesOf().filter((page) => page.startsWith('docs/'))
    const expected = [...manual, 'README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'libs/raft/README.md']
    expect(expected.filter((page) => !pages.has(urlOf(page)))).toEqual([])
    expect(readFileSync(path.join(SITE, 'docs/openapi.json'), 'utf8')).toBe(textOf('docs/openapi.json'))
  })

  test("has a target for every link, whose anchors are written for GitHub's headings", () => {
    const links = [...pages].flatMap(([page, html]) =>
      [...html.matchAll(/<a [^>]*?href="(?!\w+:)([^"]*)"/g)].map(([, href]) => ({ page, href: href! })),
    )
    expect(links.filter(({ href }) => href.includes('.html#')).length).toBeGreaterThan(100)
    const isDead = ({ page, href }: (typeof links)[number]): boolean => {
      const { pathname, hash } = new URL(href, `http://127.0.0.1${page}`)
      const file = pathname.replace(/\/$/, '/index.html')
      if (hash === '') return !pages.has(file) && !existsSync(path.join(SITE, file))
      return !pages.get(file)?.includes(` id="${decodeURIComponent(hash.slice(1))}"`)
    }
    expect(links.filter(isDead)).toEqual([])
  })

  test("lists the index's pages in its sidebar", () => {
    const listed = [...textOf('docs/README.md').matchAll(/^- \[.*?\]\((.*?\.md)\)/gm)].map(([, link]) =>
      urlOf(path.posix.join('docs', link!)).replace(/index\.html$/, ''),
    )
    expect(listed.length).toBeGreaterThan(50)
    const sidebar = JSON.stringify(site.themeConfig.sidebar)
    expect(listed.filter((url) => !sidebar.includes(`"link":"${url}"`))).toEqual([])
  })

  test("fits the guides' examples in a window of 1360 pixels, and wraps longer lines elsewhere", () => {
    const lines = pagesOf()
      .filter((page) => /^(README|docs\/(start|concepts|guides)\/)/.test(page))
      .flatMap((page) => examplesOf(page).flatMap(({ text }) => text.split('\n')))
    expect(lines.length).toBeGreaterThan(1000)
    expect(lines.filter((line) => line.length > COLUMNS_MAX)).toEqual([])

    const [, sheet] = /href="(\/assets\/style\.[^"]+)"/.exec(pages.get('/index.html')!)!
    const css = readFileSync(path.join(SITE, sheet!), 'utf8')
    expect(css).toMatch(/\.content-container\{max-width:1000px\}/)
    expect(css).toMatch(/\(max-width: ?1679px\)\{[^{]*\.aside\{display:none\}/)
    expect(css).toMatch(/language-\] code\{white-space:pre-wrap/)
  })

  test('renders every note and warning as a box', () => {
    const count = (text: string, pattern: RegExp): number => text.match(pattern)?.length ?? 0
    const counts = pagesOf()
      .filter((page) => page.startsWith('docs/'))
      .map((page) => ({
        page,
        written: count(textOf(page), /^ *> \[![A-Z]+\]/gm),
        rendered: count(pages.get(urlOf(page))!, /class="[^"]*\bgithub-alert"/g),
      }))
    expect(counts.some(({ written }) => written > 0)).toBe(true)
    expect(counts.filter(({ written, rendered }) => written !== rendered)).toEqual([])
  })
})

test.each([
  ['retry', 'guides/retries.md'],
  ['cron', 'guides/schedules.md'],
  ['visibility timeout', 'concepts/consumer-groups.md'],
  // Everyday tasks
  ['retry with a backoff', 'guides/retries.md'],
  ['nightly job', 'guides/schedules.md'],
  ['clear failed jobs', 'guides/queues.md'],
  ['Django worker', 'guides/django.md'],
  ['add a broker', 'guides/rebalancing.md'],
  ['enqueue job after transaction commit', 'guides/outbox.md'],
  ['delay a message', 'guides/delays.md'],
  ['cancel a job', 'guides/cancelling.md'],
  ['rate limit', 'guides/priorities.md'],
  ['graceful shutdown', 'guides/shutdown.md'],
  ['how do I restore a backup', 'operating/backup.md'],
  // The name of a type
  ['WorkOptions', 'reference/client.md'],
])('the first result of a search for "%s" is on %s', (query, page) => {
  expect(index.search(query)[0]?.id.split('#')[0]).toBe(urlOf(`docs/${page}`))
})

test.each([
  [
    'how do I stop a job from running twice',
    'guides/troubleshooting.md',
    'how-do-i-stop-a-job-from-running-twice',
  ],
  ['job is stuck in active', 'guides/troubleshooting.md', 'a-job-is-stuck-in-active'],
  ['why is my message not delivered', 'guides/troubleshooting.md', 'why-is-my-message-not-delivered'],
  ['job timeout', 'guides/workers.md', 'set-a-job-timeout'],
  ['how do I delete old messages', 'concepts/topics.md', 'delete-old-messages'],
  ['purge a queue', 'guides/queues.md', 'purge-or-drain-a-queue-delete-all-jobs'],
  ['run only one job at a time per user', 'concepts/ordering.md', 'one-job-at-a-time-per-user'],
  ['how many partitions do I need', 'concepts/topics.md', 'how-many-partitions-do-i-need'],
])('the first result for the question "%s" is in %s, at #%s', (query, page, anchor) => {
  expect(index.search(query)[0]?.id).toBe(`${urlOf(`docs/${page}`)}#${anchor}`)
})

test.each([
  ['my customer got the same email twice', 'how-do-i-stop-a-job-from-running-twice'],
  ['jobs pile up although the workers are idle', 'jobs-are-stuck-in-waiting'],
  ['the queue is empty after I restarted the container', 'all-topics-are-empty-after-a-restart'],
  ['my script never exits after the last job', 'my-process-does-not-exit'],
  ['the scheduled job fired an hour late', 'a-cron-job-did-not-run-on-time'],
  ['a new subscriber does not see older messages', 'a-new-consumer-misses-old-messages'],
  ['memory of the worker process keeps growing', 'memory-usage-is-high'],
  ['one server is much busier than the others', 'one-broker-is-busier-than-the-others'],
  ['cannot connect from another machine', 'the-client-cannot-connect'],
  ['a job disappeared and never ran', 'messages-are-lost'],
  ['Missing lock for job', 'bullmq-reports-missing-lock'],
  ['my Kafka consumers rebalance all the time', 'a-kafka-group-keeps-rebalancing'],
  ['SSL certificate expired', 'a-certificate-has-expired'],
  ['I lost the admin key', 'the-admin-key-is-lost'],
  ['the job counts do not add up', 'job-counts-look-wrong'],
  ['my Django task ran twice', 'a-python-worker-runs-jobs-twice'],
])('the first three results for the symptom "%s" include #%s', (query, anchor) => {
  const ids = index.search(query).map(({ id }) => id)
  expect(ids.slice(0, 3)).toContain(`${urlOf('docs/guides/troubleshooting.md')}#${anchor}`)
})

test('a keyword finds its section, but the page does not show it', () => {
  const page = urlOf('docs/guides/troubleshooting.md')
  expect(index.search('head-of-line')[0]?.id).toBe(`${page}#one-failing-message-blocks-the-queue`)
  expect(pages.get(page)).not.toContain('head-of-line')
})
