import { execFile, execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import os from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { guardedRequests } from '@sluice/contracts/testing'
import { EventStream, eventually } from '@sluice/foundation/testing'
import { WebSocket } from 'ws'
import { type Reply, Api } from '../../src/harness/api.js'
import { CLI } from '../../src/harness/cli-program.js'
import { sluice } from '../../src/harness/command.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { commandsOf, examplesOf } from '../packaging/documented-code.js'

/** The flags of the next `sluice start`. */
const flags = ['--access-control']
let cluster: LocalCluster
let directory: string
let adminKey: string

beforeAll(async () => {
  directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-access-'))
  // Separate processes, because their command lines and logs are searched for the key.
  cluster = await LocalCluster.start({ brokers: 1, args: flags })
  adminKey = readFileSync(path.join(cluster.dataDirectory, 'admin.key'), 'utf8').trim()
}, 120_000)

afterAll(async () => {
  await cluster.destroy()
  await rm(directory, { recursive: true, force: true })
})

const bearer = (key: string): Record<string, string> => ({ authorization: `Bearer ${key}` })

function call(
  method: string,
  url: string,
  {
    body,
    key,
    api = cluster.api,
  }: { readonly body?: object; readonly key?: string; readonly api?: Api } = {},
): Promise<Reply> {
  const text = body === undefined ? undefined : JSON.stringify(body)
  return api.raw(method, url, text, key === undefined ? {} : bearer(key))
}

async function keyFor(...scopes: readonly string[]): Promise<{ readonly key: string; readonly id: string }> {
  const { body } = await call('POST', '/access-keys', { body: { scopes }, key: adminKey })
  return { key: String(body['key']), id: String(body['key_id']) }
}

/** Returns the state that requests could change. */
async function stateNow(): Promise<unknown> {
  const paths = [
    '/topics',
    '/groups',
    '/access-keys',
    '/settings',
    '/audit-events',
    '/health-checks?type=producer',
  ]
  const responses = await Promise.all(paths.map((url) => call('GET', url, { key: adminKey })))
  return responses.map(({ status, body }) => {
    expect(status).toBe(200)
    return body
  })
}

/** The load balancer, and the direct port of one manager of each kind. */
function everyPort(): readonly (readonly [string, Api])[] {
  return (['load-balancer', 'write-manager', 'read-manager'] as const).map((name) => [
    name,
    new Api(cluster.processes().find(({ kind }) => kind === name)!.port),
  ])
}

test('no request is carried out without a key or with the wrong scopes, on any port and however its fields are passed', async () => {
  await call('POST', '/topics', { body: { topic: 'guarded' }, key: adminKey })
  const calls = guardedRequests('guarded')
  const wrongKeys = new Map<string, string>()
  for (const { wrongScopes } of calls)
    if (!wrongKeys.has(wrongScopes.join()))
      wrongKeys.set(wrongScopes.join(), (await keyFor(...wrongScopes)).key)
  const before = await stateNow()
  const ports = everyPort()
  const unexpected: string[] = []
  for (const { method, url: plainUrl, wrongScopes, variants } of calls) {
    let servingCount = 0
    for (const [name, api] of ports) {
      if ((await call(method, plainUrl, { api })).body['code'] === 'ROUTE_NOT_FOUND') continue
      servingCount++
      const key = wrongKeys.get(wrongScopes.join())!
      const check = async ({ url, body, mayBeInvalid }: (typeof variants)[number]): Promise<void> => {
        const request = { api, ...(body === undefined ? {} : { body }) }
        const without = (await call(method, url, request)).body['code']
        const wrong = (await call(method, url, { ...request, key })).body['code']
        const isRejected = wrong === 'FORBIDDEN' || (mayBeInvalid && wrong === 'INVALID_REQUEST')
        if (without !== 'UNAUTHENTICATED' || !isRejected)
          unexpected.push(`${name}: ${method} ${url} ${JSON.stringify([body, without, wrong])}`)
      }
      await Promise.all(variants.map(check))
    }
    // The load balancer and one kind of manager; only `/time` has no manager.
    expect([method, plainUrl, servingCount]).toEqual([method, plainUrl, plainUrl === '/time' ? 1 : 2])
  }
  for (const [, api] of ports) api.close()
  expect(unexpected).toEqual([])
  expect(await stateNow()).toEqual(before)
}, 120_000)

test('a method that a path does not have is rejected on every port, even with a key that allows everything', async () => {
  const calls = guardedRequests('guarded')
  const ports = everyPort()
  for (const template of new Set(calls.map((one) => one.template))) {
    const own = calls.filter((one) => one.template === template)
    const others = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'].filter((method) =>
      own.every((one) => one.method !== method),
    )
    const { url } = own[0]!
    for (const method of others)
      for (const [name, api] of ports) {
        const { code } = (await call(method, url, { api, key: adminKey })).body
        const rejected = expect.stringMatching(/^(METHOD_NOT_ALLOWED|ROUTE_NOT_FOUND)$/)
        expect([name, method, url, code]).toEqual([name, method, url, rejected])
      }
  }
  for (const [, api] of ports) api.close()
})

test('fields in the query need the scope of the route, like those in a body', async () => {
  const topic = 'by-query'
  const { body } = await call('POST', '/producer/register', { body: { topic }, key: adminKey })
  const url = `/producer/produce?producer_id=${String(body['producer_id'])}&topic=${topic}&message=`
  const [viewer, publisher] = [await keyFor('view'), await keyFor(`publish:${topic}`)]
  expect((await call('POST', `${url}viewer`, { key: viewer.key })).status).toBe(403)
  expect((await call('POST', `${url}publisher`, { key: publisher.key })).status).toBe(200)
  const stored = await call('GET', `/topics/${topic}/messages`, { key: adminKey })
  expect(stored.body['messages']).toMatchObject([{ message: 'publisher' }])
})

test('managers require a key at their own ports too, except for probes', async () => {
  for (const { kind, port } of cluster.processes()) {
    if (!kind.endsWith('manager')) continue
    const api = new Api(port)
    const body = { topic_name: 'guarded' }
    const url = kind === 'write-manager' ? '/producer/register' : '/consumer/register'
    expect((await call('POST', url, { body, api })).status).toBe(401)
    expect((await call('GET', '/clock', { api })).status).toBe(401)
    expect((await call('GET', '/health/ready', { api })).status).toBe(200)
    api.close()
  }
  expect((await call('GET', '/health/ready')).status).toBe(200)
  expect((await call('GET', '/')).body).not.toHaveProperty('managers')
})

test('behind a reverse proxy any host name is accepted, and a cached password counts only for own pages', async () => {
  const authorization = `Basic ${Buffer.from(`any:${adminKey}`).toString('base64')}`
  const statusFor = async (origin: string): Promise<number> =>
    (await cluster.api.raw('GET', '/topics', undefined, { host: 'proxy.test', origin, authorization })).status
  expect([await statusFor('https://proxy.test'), await statusFor('https://other.test')]).toEqual([200, 403])
})

test('a producer and a consumer need the scopes of their topic, and a stream ends with its key', async () => {
  const [writer, reader] = [await keyFor('publish:orders.*'), await keyFor('consume:orders.*')]
  const topic_name = 'orders.eu'
  const registered = await call('POST', '/producer/register', { body: { topic_name }, key: writer.key })
  const message = { producer_id: registered.body['producer_id'], topic_name, message: 'first' }
  expect(await call('POST', '/producer/produce', { body: message, key: writer.key })).toMatchObject({
    status: 200,
  })
  expect(await call('POST', '/producer/produce', { body: message, key: reader.key })).toMatchObject({
    status: 403,
  })
  const { body } = await call('POST', '/consumer/register', {
    body: { topic_name, ack: 'manual' },
    key: reader.key,
  })
  const at = `127.0.0.1:${cluster.port}/consumer/stream?consumer_id=${String(body['consumer_id'])}&topic_name=${topic_name}`
  expect((await EventStream.open(`http://${at}`)).status).toBe(401)
  const rejected = new WebSocket(`ws://${at}`)
  expect(String(((await once(rejected, 'error')) as [Error])[0])).toContain('401')
  const events = await EventStream.open(`http://${at}`, bearer(reader.key))
  const socket = new WebSocket(`ws://${at}`, { headers: bearer(reader.key) })
  const closed = once(socket, 'close')
  expect(await events.next()).toMatchObject({ event: 'ready' })
  expect(await events.next()).toMatchObject({ data: expect.stringContaining('first') })
  await once(socket, 'message')
  expect(await call('DELETE', `/access-keys/${reader.id}`, { key: adminKey })).toMatchObject({ status: 200 })
  await closed
  while ((await events.next()) !== undefined);
  events.close()
})

test("a key's rate limit is reported through the load balancer, and the client library obeys it", async () => {
  const fields = { scopes: ['publish:paced', 'consume:paced'], calls_per_second: 1, burst: 4 }
  const { body } = await call('POST', '/access-keys', { body: fields, key: adminKey })
  const key = String(body['key'])
  const url = `http://127.0.0.1:${cluster.port}`
  const ask = async (
    path: string,
    more: object,
  ): Promise<[number, string | null, Record<string, unknown>]> => {
    const headers = { 'content-type': 'application/json', ...bearer(key) }
    const text = JSON.stringify({ topic: 'paced', ...more })
    const response = await fetch(`${url}${path}`, { method: 'POST', headers, body: text })
    const reply = (await response.json()) as Record<string, unknown>
    return [response.status, response.headers.get('ratelimit'), reply]
  }
  const limit = expect.stringMatching(/^"key";a=[0-3];w=[12]$/)
  const [status, ...registered] = await ask('/producer/register', {})
  expect([status, registered]).toEqual([200, [limit, expect.anything()]])
  const { producer_id } = registered[1]
  const responses = await Promise.all(
    [1, 2, 3, 4, 5, 6].map((message) => ask('/producer/produce', { producer_id, message: `${message}` })),
  )
  for (const response of responses) expect(response[1]).toEqual(limit)
  expect(new Set(responses.map(([code]) => code))).toEqual(new Set([200, 429]))
  const retries: string[] = []
  const sluice = new Sluice(url, { key, onRetry: ({ code }) => retries.push(code) })
  for (const message of ['a', 'b']) await sluice.publish('paced', message)
  await sluice.close()
  expect(new Set(retries)).toEqual(new Set(['RATE_LIMITED']))
  const reader = (await ask('/consumer/register', { ack: 'manual' }))[2]['consumer_id']
  const at = `${url}/consumer/stream?consumer_id=${String(reader)}&topic_name=paced`
  const events = await EventStream.open(at, bearer(key))
  expect(events.headers['ratelimit']).toEqual(limit)
  events.close()
  const socket = new WebSocket(at.replace('http', 'ws'), { headers: bearer(key) })
  const [{ headers }] = (await once(socket, 'upgrade')) as [IncomingMessage]
  expect(headers['ratelimit']).toEqual(limit)
  socket.terminate()
})

test('a key that is redirected to a file can be read only by its owner', () => {
  const script = 'umask 022 && "$@" >shop.key && stat -c %a shop.key && cat shop.key'
  const command = [process.execPath, CLI, 'key', 'create', 'view', '--data-dir', cluster.dataDirectory]
  const output = execFileSync('sh', ['-c', script, 'sh', ...command], { cwd: directory, stdio: 'pipe' })
  expect(String(output)).toMatch(/^600\nsluice_\w+\n$/)
})

test('the commands use the key file of the data directory, or the key that they are given', async () => {
  const local = ['--data-dir', cluster.dataDirectory]
  const made = await sluice(
    ['key', 'create', 'publish:shop', '--name', 'till', '--expires', '1h', '--rate', '50', ...local],
    directory,
  )
  expect(made).toMatchObject({ code: 0 })
  const [key = ''] = /^sluice_[0-9a-f]{12}_[0-9a-f]{48}$/m.exec(made.output) ?? []
  const url = ['--url', `http://127.0.0.1:${cluster.port}`]
  expect(await sluice(['produce', 'shop', 'sold', ...url], directory, { SLUICE_KEY: key })).toMatchObject({
    code: 0,
  })
  const rejected = await sluice(['key', 'list', ...url], directory, { SLUICE_KEY: key })
  expect(rejected).toMatchObject({ code: 1, output: expect.stringContaining('needs the scope view') })
  const list = await sluice(['key', 'list', ...local], directory)
  expect(list.output).toMatch(/till .* 50\/s/)
  const [, id] = key.split('_')
  expect(await sluice(['key', 'revoke', id!, ...local], directory)).toMatchObject({ code: 0 })
  expect(await sluice(['produce', 'shop', 'sold', ...url], directory, { SLUICE_KEY: key })).toMatchObject({
    code: 1,
  })
  for (const command of [
    ['topic', 'list'],
    ['backup', 'keyless'],
  ])
    expect(await sluice([...command, ...url], directory)).toMatchObject({
      code: 1,
      output: expect.stringContaining('Set SLUICE_KEY, or pass --key-file.'),
    })
})

test('the commands of the security page work as documented', async () => {
  const commands = examplesOf('docs/operating/security.md')
    .filter(({ language }) => language === 'sh')
    .flatMap(commandsOf)
    .filter((command) => !command.includes('sluice start'))
  expect(commands).toHaveLength(5)
  const program = `"${process.execPath}" "${CLI}"`
  for (const command of commands) {
    const env = { ...process.env, SLUICE_DATA_DIR: cluster.dataDirectory }
    // Fails unless the exit code is 0.
    await promisify(execFile)('sh', ['-c', command.replaceAll('npx sluice', program)], {
      cwd: directory,
      env,
    })
  }
  const { body } = await call('GET', '/topics', { key: adminKey })
  expect(body['topics']).toContain('orders.eu')
})

const WAIT_MS = 60_000
const YEARLY = { cron: '0 0 1 1 *' }

async function withKey<T>(key: string, use: (client: Sluice) => Promise<T>): Promise<T> {
  const client = new Sluice(`http://127.0.0.1:${cluster.port}`, { key })
  return use(client).finally(() => client.close())
}

async function problemsOf(id: string): Promise<readonly string[]> {
  const { body } = await call('GET', '/overview', { key: adminKey })
  const problems = body['problems'] as readonly { kind: string; summary: string }[]
  return problems.filter(({ summary }) => summary.includes(id)).map(({ kind }) => kind)
}

test("a revoked key's schedules are listed, keep publishing, and are reported until they have another key", async () => {
  const [old, next] = [await keyFor('publish:cron.*'), await keyFor('publish:cron.*')]
  const local = ['--data-dir', cluster.dataDirectory]
  // This message fills a page.
  const large = 'x'.repeat(600_000)
  await withKey(next.key, (client) => client.schedule('cron.a', 'other', YEARLY))
  await withKey(old.key, async (client) => {
    await client.schedule('cron.a', 'large/é', YEARLY, large)
    await client.schedule('cron.b', 'often', { cron: '* * * * * *' })
  })
  expect(await problemsOf(old.id)).toEqual([])
  const { output } = await sluice(['key', 'revoke', old.id, ...local], directory)
  expect(output.match(/^cron\.\w +\S+/gm)).toEqual(['cron.a  large/é', 'cron.b  often'])
  const revokedAt = Date.now()
  await eventually(async () => {
    const { body } = await call('GET', `/topics/cron.b/messages?time=${revokedAt}`, { key: adminKey })
    expect(body['messages']).not.toHaveLength(0)
    expect(await problemsOf(old.id)).toEqual(['schedules_orphaned'])
  }, WAIT_MS)
  expect((await sluice(['schedule', 'list', 'cron.b', ...local], directory)).output).toContain(
    `key ${old.id} (revoked)`,
  )
  await withKey(next.key, async (client) => {
    await client.unschedule('cron.b', 'often')
    expect(await client.schedule('cron.a', 'large/é', YEARLY, large)).toMatchObject({ changed: false })
    const setBy = { keyId: next.id, status: 'active' }
    expect(await client.schedules('cron.a')).toMatchObject([
      { id: 'large/é', setBy },
      { id: 'other', setBy },
    ])
  })
  await eventually(async () => expect(await problemsOf(old.id)).toEqual([]), WAIT_MS)
})

test("schedules that together exceed their key's rate limit are reported", async () => {
  const fields = { scopes: ['publish:cron.*'], calls_per_second: 1, burst: 10 }
  const { body } = await call('POST', '/access-keys', { body: fields, key: adminKey })
  const id = String(body['key_id'])
  await withKey(String(body['key']), async (client) => {
    await client.schedule('cron.a', 'fast', { cron: '* * 0 1 1 *' })
    expect(await problemsOf(id)).toEqual([])
    await client.schedule('cron.b', 'one more', { cron: '@yearly' })
  })
  await eventually(async () => expect(await problemsOf(id)).toEqual(['schedules_over_rate']), WAIT_MS)
  expect((await call('DELETE', `/access-keys/${id}`, { key: adminKey })).body['schedules']).toMatchObject([
    { topic: 'cron.a', schedule_id: 'fast' },
    { topic: 'cron.b', schedule_id: 'one more' },
  ])
})

test('the admin key and the query password are readable only by their owner, and appear in no log or process list', async () => {
  const body = { query: 'SELECT name FROM topics' }
  expect(await call('POST', '/broker/1/sql', { body, key: adminKey })).toMatchObject({
    status: 200,
    body: { columns: ['name'], more: false },
  })
  const file = path.join(cluster.dataDirectory, 'admin.key')
  const passwordFile = path.join(cluster.dataDirectory, 'broker-1', 'sql-reader.password')
  for (const secret of [file, passwordFile]) expect(statSync(secret).mode & 0o777).toBe(0o600)
  const password = readFileSync(passwordFile, 'utf8').trim()
  expect(password).toMatch(/^[0-9a-f]{64}$/)
  expect(cluster.output).toContain(file)
  const logs = path.join(cluster.dataDirectory, 'logs')
  const texts = [
    cluster.output,
    ...readdirSync(logs).map((name) => readFileSync(path.join(logs, name), 'utf8')),
    ...cluster.processes().map(({ pid }) => readFileSync(`/proc/${pid}/cmdline`, 'utf8')),
  ]
  expect(texts.length).toBeGreaterThan(10)
  expect(texts.filter((text) => text.includes(adminKey) || text.includes(password))).toEqual([])
})

test('access control stays on when the cluster is started again without the flag', async () => {
  await cluster.down()
  const again = path.join(cluster.dataDirectory, 'admin.key')
  flags.length = 0
  await cluster.up()
  expect(readFileSync(again, 'utf8').trim()).toBe(adminKey)
  expect((await call('GET', '/topics')).status).toBe(401)
  expect((await call('GET', '/topics', { key: adminKey })).status).toBe(200)
}, 120_000)

test('a shared rate limit needs the consume scope and the group in each of its topics', async () => {
  const { key } = await keyFor('consume:paced*')
  await call('POST', '/topics', { body: { topic: 'paced', partitions: 1 }, key: adminKey })
  const { body } = await call('POST', '/consumer/register', {
    body: { topic: 'paced', group: 'g', ack: 'auto' },
    key,
  })
  const fields = { topic: 'paced', consumer_id: body['consumer_id'], per_second: 0.001 }
  const take = async (more: object): Promise<unknown> =>
    (await call('POST', '/consumer/permits', { body: { ...fields, ...more }, key })).body
  expect(await take({ other_topics: ['foreign'] })).toMatchObject({ code: 'FORBIDDEN' })
  expect(await take({ other_topics: ['paced-too'] })).toMatchObject({ code: 'GROUP_NOT_FOUND' })
  expect(await take({ per_second: 0 })).toMatchObject({ code: 'INVALID_REQUEST' })
  expect([await take({}), await take({})]).toMatchObject([{ permits: 1 }, { permits: 0 }])
})
