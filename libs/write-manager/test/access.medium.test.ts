import { createHmac } from 'node:crypto'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test } from '@jest/globals'
import {
  decodeJson,
  encodeJson,
  OPERATIONS,
  type RateSharesCall,
  type ResponseOf,
  RpcMethod,
} from '@sluice/contracts'
import { guardedRequests } from '@sluice/contracts/testing'
import { eventually } from '@sluice/foundation/testing'
import type { LightMyRequestResponse } from 'fastify'
import { type Running, runWriteManager } from './running-write-manager.js'

const ADMIN_KEY = 'an operator made this key for the tests'.replaceAll(' ', '-')
const admin = bearer(ADMIN_KEY)

let running: Running
afterEach(() => running.stop())

function bearer(key: unknown): Record<string, string> {
  return { authorization: `Bearer ${String(key)}` }
}

async function keyFor(...scopes: readonly string[]): Promise<Record<string, string>> {
  const { status, body } = await running.request('POST', '/access-keys', { scopes }, admin)
  expect({ status, body }).toMatchObject({ status: 200 })
  return bearer(body['key'])
}

test('every operation requires a key with its scope, and a rejected request changes nothing', async () => {
  running = await runWriteManager({ SLUICE_ADMIN_KEY: ADMIN_KEY })
  await running.request('POST', '/topics', { topic: 'guarded' }, admin)
  const here = guardedRequests('guarded').filter(({ method, template }) =>
    running.manager.app.hasRoute({ method, url: template.replaceAll(/\{(\w+)\}/g, ':$1') }),
  )
  expect(here.length).toBeGreaterThan(20)
  const wrong = new Map<string, Record<string, string>>()
  for (const { wrongScopes } of here)
    if (!wrong.has(wrongScopes.join())) wrong.set(wrongScopes.join(), await keyFor(...wrongScopes))
  const before = running.cluster.callsOf(RpcMethod.META_PROPOSE).length
  for (const { method, url, body, wrongScopes } of here) {
    const without = await running.request(method, url, body)
    expect([method, url, without]).toMatchObject([method, url, { status: 401, body: { outcome: 'no' } }])
    const { status, body: response } = await running.request(method, url, body, wrong.get(wrongScopes.join()))
    expect([method, url, status, response['code']]).toEqual([method, url, 403, 'FORBIDDEN'])
  }
  expect(running.cluster.callsOf(RpcMethod.META_PROPOSE)).toHaveLength(before)
  for (const { method, url, body, scope } of here) {
    const { status } = await running.request(method, url, body, await keyFor(scope))
    expect([method, url, [401, 403].includes(status)]).toEqual([method, url, false])
  }
})

test('every valid key can list its own permissions and schedules, and no other operation is open to every key', async () => {
  running = await runWriteManager({ SLUICE_ADMIN_KEY: ADMIN_KEY })
  const permissionsOf = async (key: Record<string, string>) => {
    const { body } = await running.request('GET', '/permissions', undefined, key)
    const permissions = body['permissions'] as ResponseOf<'getPermissions'>['permissions']
    return Object.fromEntries(permissions.map(({ operation, topics }) => [operation, topics ?? 'always']))
  }
  expect(OPERATIONS.filter(({ scopes }) => scopes.includes('any'))).toMatchObject([
    { id: 'listAllSchedules' },
    { id: 'getPermissions' },
  ])
  expect((await running.request('GET', '/permissions')).status).toBe(401)
  expect(Object.keys(await permissionsOf(admin))).toEqual(OPERATIONS.map(({ id }) => id))

  const tenant = await permissionsOf(await keyFor('publish:a', 'consume:*', 'admin:c.*'))
  expect(tenant).toMatchObject({
    produce: ['a', 'c.*'],
    deleteKafkaGroup: ['*', 'c.*'],
    deleteTopic: ['c.*'],
  })
  expect(Object.keys(tenant).filter((id) => tenant[id] === 'always')).toEqual([
    'listAllSchedules',
    'getPermissions',
  ])
  const viewer = await permissionsOf(await keyFor('view'))
  expect(viewer).toMatchObject({ getTopic: 'always', listBrokers: 'always' })
  expect(viewer).not.toHaveProperty('browseMessages')
})

test('a key is created, shown once, listed without its secret and revoked, and each change is audited', async () => {
  running = await runWriteManager({ SLUICE_ADMIN_KEY: ADMIN_KEY })
  const fields = { scopes: ['publish:orders.*'], name: 'shop', expires_at: '2999-01-01T00:00:00Z' }
  const { body: made } = await running.request('POST', '/access-keys', fields, admin)
  const { key, key_id: id } = made as { readonly key: string; readonly key_id: string }
  expect(key).toMatch(new RegExp(`^sluice_${id}_[0-9a-f]{48}$`))
  const { body: list } = await running.request('GET', '/access-keys', undefined, admin)
  expect(list['access_keys']).toMatchObject([{ key_id: id, name: 'shop', scopes: ['publish:orders.*'] }])
  const produced = await running.request('POST', '/producer/register', { topic: 'orders.eu' }, bearer(key))
  expect(produced.status).toBe(200)
  expect(JSON.stringify([list, running.cluster.metadata.state])).not.toContain(key.split('_')[2])
  expect((await running.request('DELETE', `/access-keys/${id}`, undefined, admin)).status).toBe(200)
  expect(
    (await running.request('POST', '/producer/register', { topic: 'orders.eu' }, bearer(key))).status,
  ).toBe(401)
  expect((await running.request('DELETE', `/access-keys/${id}`, undefined, admin)).body['code']).toBe(
    'ACCESS_KEY_NOT_FOUND',
  )
  const { body: trail } = await running.request('GET', '/audit-events?order=newest&limit=3', undefined, admin)
  expect(trail['audit_events']).toMatchObject([
    { kind: 'access-key-revoked', by: expect.stringMatching(/^admin key, request [0-9a-f]{32}$/) },
    { kind: 'topic-created', by: expect.stringMatching(new RegExp(`^key ${id}, request `)) },
    { kind: 'access-key-created' },
  ])
})

test("every response reports a key's rate limit, which is enforced before anything else", async () => {
  running = await runWriteManager({ SLUICE_ADMIN_KEY: ADMIN_KEY })
  const create = (fields: object): ReturnType<Running['request']> =>
    running.request('POST', '/access-keys', { scopes: ['publish:orders'], ...fields }, admin)
  expect(await create({ burst: 3 })).toMatchObject({ status: 400, body: { field: 'burst' } })
  expect(await create({ calls_per_second: 5, burst: 3 })).toMatchObject({ status: 400 })
  expect((await create({})).body).toMatchObject({ calls_per_second: null, burst: null })
  const { body } = await create({ calls_per_second: 1, burst: 3 })
  expect(body).toMatchObject({ calls_per_second: 1, burst: 3 })
  const ask = (payload: string, headers: object = bearer(body['key'])): Promise<LightMyRequestResponse> =>
    running.manager.app.inject({
      method: 'POST',
      url: '/producer/register',
      headers: { 'content-type': 'application/json', ...headers },
      payload,
    })
  const responses = [
    await ask('{"topic":"orders"}'),
    await ask('{"topic":"payments"}'),
    await ask('{'),
    await ask('{'),
  ]
  expect(responses.map(({ statusCode }) => statusCode)).toEqual([200, 403, 400, 429])
  for (const { headers } of responses) expect(headers['ratelimit-policy']).toBe('"key";q=3;w=3')
  expect(responses.map(({ headers }) => headers['ratelimit'])).toEqual(
    [2, 1, 0, 0].map((available) => `"key";a=${available};w=1`),
  )
  const rejected = responses.at(-1)!
  expect(rejected.headers['retry-after']).toBe('1')
  expect(rejected.json()).toMatchObject({ code: 'RATE_LIMITED', retriable: true, outcome: 'no' })
  const clock = { method: 'GET', url: '/clock', headers: admin } as const
  expect((await running.manager.app.inject(clock)).headers).not.toHaveProperty('ratelimit')
})

test('without access control, keys are neither created nor required', async () => {
  running = await runWriteManager()
  const { status, body } = await running.request('POST', '/access-keys', { scopes: ['admin:*'] })
  expect({ status, body }).toMatchObject({ status: 409, body: { code: 'ACCESS_CONTROL_OFF' } })
  expect(body['message']).toContain('SLUICE_ADMIN_KEY')
  expect((await running.request('GET', '/topics', undefined, bearer('anything'))).status).toBe(200)
})

test('a manager without the setting asks for keys once there is one, and keeps the last one', async () => {
  running = await runWriteManager({ SLUICE_ADMIN_KEY: ADMIN_KEY })
  const key = await keyFor('admin:*')
  const other = await runWriteManager({}, running.cluster)
  const statusFor = async (headers: Record<string, string>): Promise<number> =>
    (await other.request('GET', '/topics', undefined, headers)).status
  const statuses = [await statusFor({}), await statusFor(admin), await statusFor(key)]
  const { body } = await other.request('GET', '/access-keys', undefined, key)
  const [{ key_id: id }] = body['access_keys'] as [{ readonly key_id: string }]
  const { body: rejected } = await other.request('DELETE', `/access-keys/${id}`, undefined, key)
  await other.stop()
  expect(statuses).toEqual([401, 401, 200])
  expect(rejected['code']).toBe('LAST_ACCESS_KEY')
})

test('a rejection says how to send a key, and does not wait for the body', async () => {
  running = await runWriteManager({ SLUICE_ADMIN_KEY: ADMIN_KEY })
  const { statusCode, headers } = await running.manager.app.inject({
    method: 'POST',
    url: '/topics',
    headers: { 'content-type': 'application/json' },
    payload: 'no JSON',
  })
  expect([statusCode, headers['www-authenticate']]).toEqual([
    401,
    ['Bearer realm="sluice"', 'Basic realm="sluice"'],
  ])
})

test('tokens are accepted if a file configures their signature', async () => {
  const file = join(mkdtempSync(join(tmpdir(), 'sluice-jwt-')), 'secret')
  writeFileSync(file, `${ADMIN_KEY}\n`)
  running = await runWriteManager({ SLUICE_JWT_SECRET_FILE: file, SLUICE_JWT_AUDIENCE: 'sluice' })
  const encoded = (part: object): string => Buffer.from(JSON.stringify(part)).toString('base64url')
  const claims = { aud: 'sluice', scope: 'admin:orders', exp: Math.ceil(Date.now() / 1000) + 60, sub: 'ann' }
  const signed = `${encoded({ alg: 'HS256' })}.${encoded(claims)}`
  const token = `${signed}.${createHmac('sha256', ADMIN_KEY).update(signed).digest('base64url')}`
  const create = async (topic: string, headers = {}): Promise<number> =>
    (await running.request('POST', '/topics', { topic }, headers)).status
  expect(await create('orders')).toBe(401)
  expect(await create('payments', bearer(token))).toBe(403)
  expect(await create('orders', bearer(token))).toBe(200)
  expect(running.cluster.metadata.state.auditEvents().at(-1)?.by).toMatch(/^token of "ann", request /)
})

test.each([
  [{ SLUICE_JWT_KEY_FILE: '/nowhere', SLUICE_JWT_AUDIENCE: 'a' }, /SLUICE_JWT_KEY_FILE must be a file/],
  [{ SLUICE_JWT_KEY_FILE: '/nowhere' }, /SLUICE_JWT_AUDIENCE is not set/],
  [{ SLUICE_ADMIN_KEY: 'short-secret' }, /SLUICE_ADMIN_KEY must hold at least 32/],
  [{ SLUICE_ADMIN_KEY_FILE: '/nowhere/key' }, /SLUICE_ADMIN_KEY_FILE cannot be read: ENOENT/],
  [{ SLUICE_ADMIN_KEY: ADMIN_KEY, SLUICE_ADMIN_KEY_FILE: '/a' }, /are both set/],
])('a manager does not start with an invalid key, and does not print it: %j', async (env, message) => {
  running = await runWriteManager()
  const failed = (await runWriteManager(env, running.cluster).catch((error: unknown) => error)) as Error
  expect(failed.message).toMatch(message)
  expect(failed.message).not.toMatch(/short-secret|operator/)
})

test('a manager refills the bucket of a key with the share that the metadata leader returns', async () => {
  running = await runWriteManager({ SLUICE_ADMIN_KEY: ADMIN_KEY })
  const reports: RateSharesCall[] = []
  running.cluster.script = ({ method, payload }, next) => {
    if (method !== RpcMethod.RATE_SHARES) return next()
    reports.push(decodeJson(payload) as RateSharesCall)
    return encodeJson([0.25])
  }
  const fields = { scopes: ['view'], calls_per_second: 1 }
  const { body } = await running.request('POST', '/access-keys', fields, admin)
  const status = async (): Promise<number> =>
    (await running.request('GET', '/topics', undefined, bearer(body['key']))).status
  expect(await status()).toBe(200)
  // A manager sends its second report only after it has applied the response to the first.
  await eventually(() => expect(reports.length).toBeGreaterThan(1), 30_000)
  expect(reports[0]).toMatchObject({ component: 'write-manager', demands: [[body['key_id'], 1]] })
  running.clock.advance(3000)
  expect(await status()).toBe(429)
  running.clock.advance(1000)
  expect(await status()).toBe(200)
})
