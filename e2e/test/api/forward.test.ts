import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import os from 'node:os'
import path from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals'
import { type OutgoingMessage, Sluice } from '@sluice/client'
import { until, WaitAbortedError } from '@sluice/foundation/testing'
import { makeCertificate } from '../../src/harness/certificate-files.js'
import { installEndpointPackages, requireOf } from '../../src/harness/drivers/packages.js'
import { ForwardProcess } from '../../src/harness/forward-process.js'
import { freePort } from '../../src/harness/free-port.js'
import { groupBy } from '../../src/harness/grouping.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { startNginx } from '../../src/harness/nginx.js'
import { startEndpoint, type TestEndpoint } from '../../src/harness/test-endpoint.js'
import { startProxy } from '../../src/harness/test-proxy.js'
import { examplesOf, ROOT } from '../packaging/documented-code.js'

const [OLD_SECRET, NEW_SECRET, OTHER_SECRET] = [1, 2, 3].map(
  () => `whsec_${randomBytes(32).toString('base64')}`,
) as [string, string, string]
const ROTATING = { SLUICE_FORWARD_SECRETS: `${OLD_SECRET},${NEW_SECRET}` }
const BINARY = Buffer.from([0xff, 0x00, 0xfe])
const DOWN = 'The endpoint is down.'

let cluster: LocalCluster
let sluice: Sluice
let clusterEnv: NodeJS.ProcessEnv
let folder: string
const closers: (() => unknown)[] = []

beforeAll(async () => {
  folder = mkdtempSync(path.join(os.tmpdir(), 'sluice-forward-'))
  cluster = await LocalCluster.start({ single: true, brokers: 1, args: ['--access-control'] })
  const url = `http://127.0.0.1:${cluster.port}`
  const adminKey = readFileSync(path.join(cluster.dataDirectory, 'admin.key'), 'utf8').trim()
  sluice = new Sluice(url, { key: adminKey, timeoutMs: 120_000 })
  // Every forwarder has only the scope that the guide names.
  const { key } = await sluice.request('POST', '/access-keys', { scopes: ['consume:*'] })
  clusterEnv = { SLUICE_URL: url, SLUICE_KEY: String(key) }
})

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close()
})

afterAll(async () => {
  await sluice.close()
  await cluster.destroy()
  rmSync(folder, { recursive: true, force: true })
})

function forward(topic: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): ForwardProcess {
  const group = args.includes('--group') ? [] : ['--group', 'workers']
  const forwarder = new ForwardProcess(topic, [...group, ...args], { ...clusterEnv, ...env })
  closers.push(() => forwarder.stop('SIGKILL'))
  return forwarder
}

async function serve(...args: Parameters<typeof startEndpoint>): Promise<TestEndpoint> {
  const endpoint = await startEndpoint(...args)
  closers.push(endpoint.close)
  return endpoint
}

/** Creates a topic with one partition, and returns the ids of its jobs. */
async function fill(topic: string, messages: readonly OutgoingMessage[]): Promise<string[]> {
  await sluice.createTopic(topic, { partitions: 1 })
  return sluice.publishAll(topic, messages, { jobIds: true })
}

function numbered(count: number): OutgoingMessage[] {
  return Array.from({ length: count }, (_, i) => ({ value: String(i) }))
}

async function counts(topic: string): Promise<Record<'completed' | 'failed' | 'active', number>> {
  const { completed, failed, active } = await sluice.countJobs(topic)
  return { completed: completed.count, failed: failed.count, active: active.count }
}

function finished(forwarder: ForwardProcess, topic: string, completed: number, failed = 0): Promise<void> {
  return forwarder.until(async () => {
    const now = await counts(topic)
    return now.completed === completed && now.failed === failed
  })
}

/** Waits for a number of dead letters, and returns their errors by value. */
async function deadLetters(topic: string, count: number): Promise<Record<string, string | undefined>> {
  const errors: Record<string, string | undefined> = {}
  await until(async () => {
    for await (const { text, headers } of sluice.subscribe(`${topic}.dead`, { follow: false }))
      errors[text] = headers['dead-letter-error']
    return Object.keys(errors).length >= count
  }, 120_000)
  return errors
}

async function settingsOf(topic: string): Promise<unknown> {
  const { groups } = await sluice.request('GET', '/groups')
  return (groups as { topic: string; settings: unknown }[]).find((group) => group.topic === topic)?.settings
}

test('only the last attempt is marked, in the body and in a header', async () => {
  await fill('last', numbered(1))
  const { url, requests } = await serve((_request, response) => response.writeHead(500).end())
  await finished(forward('last', ['--to', url, '--max-deliveries', '2', '--retry-delay', '0s']), 'last', 0, 1)
  expect(requests.map(({ headers }) => headers['sluice-last-attempt'])).toEqual([undefined, 'true'])
  expect(requests.map(({ body }) => body.includes('"is_last_attempt":true'))).toEqual([false, true])
})

describe('during the rotation of a secret', () => {
  let packages: string
  beforeAll(async () => {
    packages = await installEndpointPackages()
  })

  test('the reference verifier accepts text and binary messages with either secret', async () => {
    const { Webhook } = requireOf('endpoints')('standardwebhooks') as {
      Webhook: new (secret: string) => { verify(body: Buffer, headers: object): unknown }
    }
    const [text, binary] = await fill('signed', [
      { value: 'grüße 🌊', key: 'ada', headers: { tenant: 'a' }, timestamp: 1000 },
      { value: BINARY, timestamp: 2000 },
    ])
    const { url, requests } = await serve()
    await finished(forward('signed', ['--to', url], ROTATING), 'signed', 2)

    const common = { topic: 'signed', partition: 'signed.1', delivery_count: 1 }
    for (const secret of [OLD_SECRET, NEW_SECRET])
      expect(requests.map(({ body, headers }) => new Webhook(secret).verify(body, headers))).toEqual([
        {
          ...common,
          job_id: text,
          offset: 0,
          timestamp: 1000,
          key: 'ada',
          headers: { tenant: 'a' },
          message: 'grüße 🌊',
        },
        { ...common, job_id: binary, offset: 1, timestamp: 2000, message_base64: BINARY.toString('base64') },
      ])
    const { body, headers } = requests[0]!
    expect(() => new Webhook(OTHER_SECRET).verify(body, headers)).toThrow('signature')
  })

  test("the guide's Fastify endpoint handles jobs, and rejects an unsigned request", async () => {
    const port = await freePort()
    const example = examplesOf('docs/guides/http-endpoints.md').find(({ language }) => language === 'js')!
    writeFileSync(path.join(folder, 'endpoint.mjs'), example.text.replace('3000', String(port)))
    mkdirSync(path.join(folder, 'node_modules'))
    symlinkSync(path.join(ROOT, 'node_modules/fastify'), path.join(folder, 'node_modules/fastify'))
    symlinkSync(path.join(packages, 'standardwebhooks'), path.join(folder, 'node_modules/standardwebhooks'))
    const child = spawn(process.execPath, ['endpoint.mjs'], {
      cwd: folder,
      env: { WEBHOOK_SECRET: OLD_SECRET },
      stdio: 'inherit',
    })
    const closed = once(child, 'close')
    closers.push(() => (child.kill('SIGKILL'), closed))
    const url = `http://127.0.0.1:${port}/orders`
    await until(async () => {
      if (child.exitCode !== null) throw new WaitAbortedError('the example exited')
      return (await fetch(url, { method: 'POST', body: '{}' })).status === 401
    }, 120_000)

    const [id] = await fill('fastify', [{ value: 'grüße' }])
    await finished(forward('fastify', ['--to', url, '--results'], ROTATING), 'fastify', 1)
    expect(await sluice.job({ topic: 'fastify', id: id! }).result()).toEqual({ invoiced: 'grüße' })
  })

  test("the guide's Flask endpoint handles jobs, and rejects an unsigned request", async () => {
    const port = await freePort()
    const example = examplesOf('docs/guides/http-endpoints.md').find(({ language }) => language === 'python')!
    writeFileSync(path.join(folder, 'app.py'), example.text)
    // Only Debian's own Python finds Debian's packages.
    const child = spawn('/usr/bin/python3', ['-m', 'flask', 'run', '--port', String(port)], {
      cwd: folder,
      env: { WEBHOOK_SECRET: NEW_SECRET },
      stdio: 'ignore',
    })
    const closed = once(child, 'close')
    closers.push(() => (child.kill('SIGKILL'), closed))
    const url = `http://127.0.0.1:${port}/orders`
    await until(async () => {
      if (child.exitCode !== null) throw new WaitAbortedError('the example exited')
      return (await fetch(url, { method: 'POST', body: '{}' })).status === 401
    }, 120_000)

    const [id] = await fill('flask', [{ value: 'grüße' }])
    await finished(forward('flask', ['--to', url, '--results'], ROTATING), 'flask', 1)
    expect(await sluice.job({ topic: 'flask', id: id! }).result()).toEqual({ invoiced: 'grüße' })
  })

  test('a Cloudflare worker verifies and handles a raw binary message', async () => {
    const { convertV4MiniflareOptions, Miniflare } = requireOf('endpoints')('miniflare') as {
      convertV4MiniflareOptions: (options: object) => object
      Miniflare: new (options: object) => { ready: Promise<URL>; dispose(): Promise<void> }
    }
    const options = convertV4MiniflareOptions({
      cf: false,
      host: '127.0.0.1',
      modules: true,
      bindings: { SECRET: NEW_SECRET },
      script: `
        const bytesOf = (base64) => Uint8Array.from(atob(base64), (character) => character.charCodeAt(0))
        export default {
          async fetch(request, env) {
            const header = (name) => request.headers.get('webhook-' + name)
            const body = new Uint8Array(await request.arrayBuffer())
            const signed = await new Blob([header('id') + '.' + header('timestamp') + '.', body]).arrayBuffer()
            const hmac = { name: 'HMAC', hash: 'SHA-256' }
            const key = await crypto.subtle.importKey('raw', bytesOf(env.SECRET.slice(6)), hmac, false, ['verify'])
            for (const signature of header('signature').split(' '))
              if (await crypto.subtle.verify('HMAC', key, bytesOf(signature.slice(3)), signed))
                return Response.json([request.headers.get('content-type'), ...body])
            return new Response(null, { status: 401 })
          },
        }`,
    })
    const worker = new Miniflare(options)
    closers.push(() => worker.dispose())
    const [id] = await fill('edge', [{ value: BINARY, headers: { 'content-type': 'image/png' } }])
    const args = ['--to', (await worker.ready).href, '--raw', '--results']
    await finished(forward('edge', args, ROTATING), 'edge', 1)
    expect(await sluice.job({ topic: 'edge', id: id! }).result()).toEqual(['image/png', ...BINARY])
  })
})

test('behind nginx, an outage dead-letters nothing and holds no lease, and all jobs complete afterwards', async () => {
  const [port, upstream, metricsPort] = await freePort(3).then(
    (first) => [first, first + 1, first + 2] as const,
  )
  const url = `http://127.0.0.1:${port}/`
  const server = `server { listen 127.0.0.1:${port}; location / { proxy_pass http://127.0.0.1:${upstream}; } }`
  closers.push(await startNginx(server, url))
  await fill('outage', numbered(300))
  const forwarder = forward('outage', [
    '--to',
    url,
    '--concurrency',
    '8',
    '--metrics-port',
    String(metricsPort),
  ])
  const metrics = async (): Promise<string> => (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text()

  await forwarder.logged(DOWN)
  await forwarder.until(async () => (await counts('outage')).active === 0)
  const failedCount = async (): Promise<number> =>
    Number(/outcome="failed"\} (\d+)/.exec(await metrics())![1])
  const beforeProbe = await failedCount()
  await forwarder.until(async () => (await failedCount()) > beforeProbe)
  expect(await metrics()).toContain('sluice_forward_endpoint_down{topic="outage",group="workers"} 1\n')
  expect((await sluice.countJobs('outage')).waiting.count).toBeGreaterThan(250)

  const { requests } = await serve(undefined, { port: upstream })
  await finished(forwarder, 'outage', 300)
  expect(new Set(requests.map(({ job }) => job['message'])).size).toBe(300)
  expect(await metrics()).toContain('sluice_forward_endpoint_down{topic="outage",group="workers"} 0\n')
  expect(await metrics()).toContain('outcome="delivered"} 300\n')
})

test.each(['any', 'key', 'partition', 'time', 'fair'])(
  'in %s order, a failed connection uses no attempt and reorders nothing',
  async (order) => {
    const [topic, port] = [`refused-${order}`, await freePort()]
    await fill(
      topic,
      numbered(10).map((message) => ({ ...message, key: 'one' })),
    )
    const concurrency = order === 'key' || order === 'partition' ? '4' : '1'
    const args = ['--order', order, '--concurrency', concurrency, '--max-deliveries', '1']
    const forwarder = forward(topic, ['--to', `http://127.0.0.1:${port}/`, ...args])
    await forwarder.logged(DOWN)
    const { requests } = await serve(undefined, { port })
    await finished(forwarder, topic, 10)
    expect(requests.map(({ job }) => job['message'])).toEqual(numbered(10).map(({ value }) => value))
    expect(await settingsOf(topic)).toMatchObject({ order })
  },
)

test('a throttled worker starts no handler, and releases what its long poll still receives', async () => {
  await fill('throttled', numbered(1))
  let resume = (): void => undefined
  const throttle = { startsMax: Infinity, watch: (onRoom: () => void) => (resume = onRoom) }
  const stopping = new AbortController()
  // In time order, a worker would otherwise keep a message that it cannot start.
  const options = {
    order: 'time',
    windowMs: 1,
    prefetch: false,
    concurrency: 4,
    signal: stopping.signal,
  } as const
  const throttled = { ...options, [Symbol.for('sluice.throttle')]: throttle }
  const starts: number[] = []
  const working = sluice.work('throttled', throttled, () => void starts.push(throttle.startsMax))
  closers.push(() => (stopping.abort(), working))
  await until(async () => (await counts('throttled')).completed === 1, 120_000)

  throttle.startsMax = 0
  await sluice.publish('throttled', 'held back')
  const other = sluice.subscribe('throttled', { group: 'workers', prefetch: false })
  for await (const message of other) {
    message.release()
    break
  }
  throttle.startsMax = 1
  resume()
  await until(async () => (await counts('throttled')).completed === 2, 120_000)
  expect(starts).toEqual([Infinity, 1])
})

test('ten messages that always fail among 1,000 become the only dead letters', async () => {
  await fill('poison', numbered(1000))
  const { url } = await serve(({ job }, response) =>
    Number(job['message']) % 100 === 7 ? response.writeHead(500).end('no such\ncustomer') : response.end(),
  )
  const args = ['--to', url, '--concurrency', '16', '--max-deliveries', '2', '--retry-delay', '0s']
  await finished(forward('poison', args), 'poison', 990, 10)
  expect(await deadLetters('poison', 10)).toEqual(
    Object.fromEntries(Array.from({ length: 10 }, (_, i) => [100 * i + 7, 'HTTP 500: no such customer'])),
  )
})

test('messages in a row that always fail do not keep the others waiting, although their retries come first', async () => {
  await fill('row', numbered(20))
  const { url } = await serve(({ job }, response) =>
    Number(job['message']) < 5 ? response.writeHead(429, { 'retry-after': '1' }).end() : response.end(),
  )
  const forwarder = forward('row', ['--to', url, '--max-deliveries', '1'])
  await finished(forwarder, 'row', 15)
  expect(await forwarder.stop()).toBe(0)
  expect(await counts('row')).toMatchObject({ completed: 15, failed: 0 })
})

test('each response has its effect on the job, and no error contains a secret', async () => {
  const elsewhere = await serve()
  const responses: Record<string, (response: ServerResponse) => unknown> = {
    redirect: (response) => response.writeHead(307, { location: elsewhere.url }).end(),
    never: (response) => response.writeHead(422, { 'sluice-retry': 'never' }).end('bad order'),
    echo: (response) =>
      response.writeHead(401).end(`${response.req.url} ${response.req.headers.authorization}`),
    broken: (response) => response.writeHead(200).write('{', () => response.destroy()),
    json: (response) => response.end('{"ok":1}'),
    text: (response) => response.end('OK'),
  }
  const names = Object.keys(responses)
  const headers = { traceparent: 'x\r\nx-injected: 1', 'x-note': 'a\r\nx-injected: 1' }
  const ids = await fill(
    'effects',
    names.map((value) => ({ value, headers })),
  )
  const { url, requests } = await serve(({ job }, response) => responses[String(job['message'])]!(response))
  const forwarder = forward('effects', ['--results', '--max-deliveries', '2', '--retry-delay', '0s'], {
    SLUICE_FORWARD_URL: `${url}?code=query-secret`,
    SLUICE_FORWARD_AUTHORIZATION: 'Bearer header-secret',
  })
  await finished(forwarder, 'effects', 2, 4)

  expect(await deadLetters('effects', 4)).toEqual({
    redirect: 'HTTP 307',
    never: 'HTTP 422: bad order',
    echo: 'HTTP 401: ***?*** ***',
    broken: expect.stringContaining('HTTP 200 with an incomplete body'),
  })
  const status = (name: string) => sluice.job({ topic: 'effects', id: ids[names.indexOf(name)]! }).status()
  expect(await status('json')).toMatchObject({ state: 'completed', result: { ok: 1 } })
  expect(await status('text')).toMatchObject({ resultError: expect.stringContaining('is not JSON') })
  expect(requests.filter(({ job }) => job['message'] === 'never')).toHaveLength(1)
  expect(elsewhere.requests).toEqual([])
  expect(new Set(requests.flatMap((request) => Object.keys(request.headers)))).toEqual(
    new Set([
      'authorization',
      'connection',
      'content-length',
      'content-type',
      'host',
      'sluice-last-attempt',
      'user-agent',
      'webhook-id',
      'webhook-timestamp',
    ]),
  )
  expect(requests[0]!.headers.authorization).toBe('Bearer header-secret')
  expect(forwarder.output).toContain('HTTP 401')
  expect(forwarder.output).not.toContain('-secret')
})

test('a 503 with an invalid Retry-After postpones the job without using an attempt', async () => {
  const [id] = await fill('busy', numbered(1))
  const { url } = await serve((_request, response) =>
    response.writeHead(503, { 'retry-after': 'soon' }).end(),
  )
  const forwarder = forward('busy', ['--to', url, '--max-deliveries', '1'])
  await forwarder.logged('is postponed: HTTP 503')
  expect(await forwarder.stop()).toBe(0)
  expect(await sluice.job({ topic: 'busy', id: id! }).status()).toMatchObject({ state: 'retrying' })
})

test('an untrusted certificate uses no attempt, and NODE_EXTRA_CA_CERTS makes it trusted', async () => {
  const files = await makeCertificate(folder, 'endpoint')
  const tls = { cert: readFileSync(files.cert), key: readFileSync(files.key) }
  const { url, requests } = await serve(undefined, { tls })
  await fill('tls', numbered(1))
  const doubting = forward('tls', ['--to', url, '--max-deliveries', '1'])
  await doubting.logged('was not sent: no connection')
  expect(await doubting.stop()).toBe(0)
  expect(requests).toEqual([])
  await finished(forward('tls', ['--to', url], { NODE_EXTRA_CA_CERTS: files.ca }), 'tls', 1)
  expect(requests).toHaveLength(1)
})

test('a cancellation aborts its request, and SIGTERM waits for the other one', async () => {
  const [cancelled] = await fill('open', numbered(2))
  const open = new Map<unknown, ServerResponse>()
  const { url, requests } = await serve(({ job }, response) => open.set(job['message'], response))
  const forwarder = forward('open', ['--to', url, '--concurrency', '2', '--timeout', '10m', '--lease', '20s'])
  await forwarder.until(() => open.size === 2)
  const job = sluice.job({ topic: 'open', id: cancelled! })
  await job.cancel()
  const stopped = forwarder.stop()
  await forwarder.until(() => open.get('0')!.closed)
  open.get('1')!.end()
  expect(await stopped).toBe(0)
  expect(await job.status()).toMatchObject({ state: 'cancelled' })
  expect(await counts('open')).toMatchObject({ completed: 1, failed: 0 })
  expect(requests).toHaveLength(2)
})

test("a new group gets the command's defaults, and an existing one keeps the settings that the flags omit", async () => {
  await fill('settings', numbered(1))
  const { url, requests } = await serve()
  const first = forward('settings', [
    '--to',
    url,
    '--from',
    'latest',
    '--retry-jitter',
    'off',
    '--order',
    'key',
  ])
  await first.logged('Forwarding')
  const created = {
    deliveries_max: 10,
    retry_delay_ms: 5000,
    retry_backoff: 'exponential',
    retry_jitter: false,
  }
  expect(await settingsOf('settings')).toMatchObject(created)

  const altered = { deliveries_max: 3, retry_delay_ms: 100, retry_backoff: 'fixed' }
  await sluice.request('PATCH', '/groups/workers', { topic_name: 'settings', ...altered })
  const second = forward('settings', ['--to', url, '--from', 'earliest', '--retry-delay-max', '2m'])
  await second.logged('Forwarding')
  expect(second.output).toContain('keeps its position')
  expect(await settingsOf('settings')).toMatchObject({
    ...altered,
    order: 'key',
    retry_delay_max_ms: 120_000,
  })
  expect(requests).toEqual([])
})

test("a forwarder sends only the messages that match its group's filter, which cannot change", async () => {
  const typed = (...types: string[]): OutgoingMessage[] =>
    types.map((type) => ({ value: type, headers: { type } }))
  await fill('filtered', typed('order.placed', 'user.created', 'order.paid'))
  const { url, requests } = await serve()
  const first = forward('filtered', ['--to', url, '--filter', '{"headers": {"type": {"prefix": "order."}}}'])
  await first.until(() => requests.length >= 2)
  expect(await first.stop()).toBe(0)

  await sluice.publishAll('filtered', typed('user.deleted', 'order.sent'))
  const changing = forward('filtered', ['--to', url, '--filter', '{"key": "other"}'])
  expect(await changing.exited()).toBe(1)
  expect(changing.output).toContain('filter')
  await forward('filtered', ['--to', url]).until(() => requests.length >= 3)
  expect(requests.map(({ job }) => job['message'])).toEqual(['order.placed', 'order.paid', 'order.sent'])
})

test('a forwarder whose group is deleted during a pause exits, and does not create it again', async () => {
  await fill('deleted', numbered(1))
  const forwarder = forward('deleted', ['--to', `http://127.0.0.1:${await freePort()}/`])
  await forwarder.logged(DOWN)
  const registration = { topic_name: 'deleted', group: 'workers', ack: 'each' }
  const { consumer_id } = await sluice.request('POST', '/consumer/register', registration)
  await sluice.request('POST', '/consumer/deregister', { topic_name: 'deleted', consumer_id, force: true })
  expect(await forwarder.exited()).toBe(1)
  expect(await settingsOf('deleted')).toBeUndefined()
})

describe('no group is created by', () => {
  let endpoint: TestEndpoint
  beforeAll(async () => {
    await fill('invalid', numbered(1))
    endpoint = await startEndpoint()
  })
  afterAll(() => endpoint.close())

  test.each([
    [['--header', 'X-Key hidden'], '--header number 1 is not valid'],
    [['--order', 'time', '--concurrency', '2'], 'needs --concurrency 1'],
    [['--key-concurrency', '2'], 'needs "order": "fair"'],
    [['--filter', '{"value": 1}'], "option '--filter <json>'"],
    [['--from', '5'], 'cannot start at an offset'],
    [['--metrics-host', '127.0.0.1'], 'needs --metrics-port'],
  ])('%j', async (args, error) => {
    const forwarder = forward('invalid', ['--to', endpoint.url, ...args])
    expect(await forwarder.exited()).toBe(1)
    expect(forwarder.output).toContain(error)
    expect(forwarder.output).not.toContain('hidden')
    expect(await settingsOf('invalid')).toBeUndefined()
  })

  test('a metrics port that is in use', async () => {
    const forwarder = forward('invalid', ['--to', endpoint.url, '--metrics-port', new URL(endpoint.url).port])
    expect(await forwarder.exited()).toBe(1)
    expect(forwarder.output).toContain('EADDRINUSE')
    expect(await settingsOf('invalid')).toBeUndefined()
  })
})

test('a job keeps its webhook id through replacements of its group, also when a name is used again', async () => {
  const topic = 'replaced'
  await fill(topic, [{ value: 'job', key: 'a' }])
  const { url, requests } = await serve((_request, response) =>
    response.writeHead(429, { 'retry-after': '3600' }).end(),
  )
  const run = async (group: string, ...flags: string[]) => {
    const forwarder = forward(topic, ['--to', url, '--group', group, ...flags])
    await forwarder.logged('is postponed')
    await forwarder.stop('SIGTERM')
  }
  await run('blue')
  await run('green', '--from', 'group:blue', '--filter', '{"key":"a"}')
  const { consumer_id } = await sluice.request('POST', '/consumer/register', {
    topic,
    group: 'blue',
    ack: 'each',
  })
  await sluice.request('POST', '/consumer/deregister', { topic, consumer_id, force: true })
  await run('blue', '--from', 'group:green', '--filter', '{"key":["a","b"]}')
  await run('other')
  const [first, ...later] = requests.map(({ headers }) => headers['webhook-id'])
  expect(later.map((id) => id === first)).toEqual([true, true, false])
})

test.each([
  [400, 'any'],
  [500, 'any'],
  [500, 'key'],
])('a valid message passes 200 that get %i in %s order, without a pause', async (status, order) => {
  const topic = `bad-${status}-${order}`
  await fill(
    topic,
    numbered(201).map((message, i) => ({ ...message, key: String(i) })),
  )
  const { url } = await serve(({ job }, response) =>
    response.writeHead(job['message'] === '200' ? 200 : status).end(),
  )
  const forwarder = forward(topic, ['--to', url, '--order', order, '--retry-delay', '1m'])
  await finished(forwarder, topic, 1)
  expect(await forwarder.stop()).toBe(0)
  expect(forwarder.output).not.toContain(DOWN)
  expect(forwarder.output.split('without using an attempt').length - 1).toBe(status === 400 ? 0 : 195)
})

test('an outage with 500 keeps the attempts and the key order of a backlog, through a restart', async () => {
  const keyCount = 40
  const messages = numbered(3 * keyCount).map((message, i) => ({ ...message, key: String(i % keyCount) }))
  await fill('restarted', messages)
  let status = 500
  const handled: Record<string, unknown>[] = []
  const { url, requests } = await serve(({ job }, response) => {
    if (status === 200) handled.push(job)
    response.writeHead(status).end()
  })
  const flags = ['--to', url, '--order', 'key', '--concurrency', '4', '--retry-delay', '0s']
  const startAndFailEveryKey = async (): Promise<ForwardProcess> => {
    const from = requests.length
    const forwarder = forward('restarted', flags)
    await forwarder.until(() => new Set(requests.slice(from).map(({ job }) => job['key'])).size === keyCount)
    return forwarder
  }
  expect(await (await startAndFailEveryKey()).stop()).toBe(0)
  // The successor needs five different messages to recognise the outage. If the others were still postponed, the first
  // ones would use up their attempts at once, because there is no retry delay.
  await sluice.queue('restarted').promoteJobs({ all: true, states: ['retrying'] })
  const successor = await startAndFailEveryKey()
  status = 200
  await finished(successor, 'restarted', messages.length)
  expect(handled.filter((job) => job['delivery_count'] !== 1).length).toBeLessThan(keyCount * 0.75)
  const received = handled.map((job) => ({ key: String(job['key']), value: job['message'] }))
  expect(groupBy(received, ({ key }) => key)).toEqual(groupBy(messages, ({ key }) => key))
})

test('a job whose deadline passes during a pause is not sent', async () => {
  await fill('expiring', numbered(1))
  const port = await freePort()
  const forwarder = forward('expiring', ['--to', `http://127.0.0.1:${port}/`, '--concurrency', '4'])
  await forwarder.logged(DOWN)
  const expiresAt = Date.now() + 300
  await sluice.publish('expiring', 'late', { expiresAt })
  await forwarder.until(() => Date.now() > expiresAt + 300)
  const { requests } = await serve(undefined, { port })
  await finished(forwarder, 'expiring', 1, 1)
  expect(requests.map(({ job }) => job['message'])).toEqual(['0'])
})

test('a recreated topic has new webhook ids', async () => {
  const { url, requests } = await serve()
  for (let i = 0; i < 2; i++) {
    await fill('recreated', [{ value: 'job', timestamp: 1000 }])
    const forwarder = forward('recreated', ['--to', url])
    await finished(forwarder, 'recreated', 1)
    await forwarder.stop()
    await sluice.request('DELETE', '/topics/recreated')
  }
  const ids = requests.map(({ headers }) => headers['webhook-id'])
  expect(new Set(ids).size).toBe(2)
})

test('a forwarder says when it is replaced', async () => {
  await fill('shared', numbered(1))
  const { url } = await serve()
  const explicit = forward('shared', ['--to', url, '--group', 'workers'])
  await finished(explicit, 'shared', 1)
  forward('shared', ['--to', url, '--group', 'next', '--from', 'group:workers'])
  await explicit.logged('was replaced')
  expect(explicit.output).toContain('Group workers was replaced by next')
})

test.each([
  ['http', 'http'],
  ['https', 'http'],
  ['http', 'https'],
  ['https', 'https'],
])(
  'an %s endpoint is reached through an %s proxy, whose rejection uses no attempt',
  async (scheme, proxyScheme) => {
    const topic = `proxied-${scheme}-${proxyScheme}`
    const files = await makeCertificate(mkdtempSync(path.join(folder, topic)), 'endpoint')
    const tls = { cert: readFileSync(files.cert), key: readFileSync(files.key) }
    const { url, requests } = await serve(undefined, scheme === 'https' ? { tls } : {})
    const proxy = await startProxy(
      Number(new URL(url).port),
      'ada:p@ssword',
      proxyScheme === 'https' ? tls : undefined,
    )
    closers.push(proxy.close)
    await fill(topic, numbered(3))
    const start = (password: string, ca: string | undefined): ForwardProcess => {
      const via = `${proxyScheme}://ada:${password}@${proxy.address}`
      return forward(topic, ['--to', url, '--use-env-proxy', '--max-deliveries', '1'], {
        HTTP_PROXY: via,
        HTTPS_PROXY: via,
        NO_PROXY: '',
        http_proxy: undefined,
        https_proxy: undefined,
        no_proxy: undefined,
        NODE_USE_ENV_PROXY: undefined,
        NODE_EXTRA_CA_CERTS: ca,
      })
    }
    const rejected = [
      start('hidden', files.ca),
      ...([scheme, proxyScheme].includes('https') ? [start('p%40ssword', undefined)] : []),
    ]
    for (const forwarder of rejected) {
      await forwarder.logged('was not sent')
      expect(await forwarder.stop()).toBe(0)
      expect(forwarder.output).not.toContain('hidden')
    }
    expect(requests).toEqual([])
    await finished(start('p%40ssword', files.ca), topic, 3)
    expect(proxy.requests.at(-1)).toBe(scheme === 'https' ? `CONNECT ${new URL(url).host}` : `POST ${url}`)
    expect(requests[0]!.headers.host).toBe(new URL(url).host)
    expect(requests[0]!.headers).not.toHaveProperty('proxy-authorization')
  },
)
