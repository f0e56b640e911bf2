import { expect, test } from '@jest/globals'
import { AccessControl, hashOfKey, newKey } from '@sluice/access'
import type { Clock } from '@sluice/foundation'
import type { AccessKey } from '@sluice/metadata'
import { exportJWK, exportSPKI, generateKeyPair, SignJWT } from 'jose'
import { parsePublicKeys, parseSecret } from '../src/token-keys.js'
import type { TokenVerifier } from '../src/token-verifier.js'
import { fixedVerifier } from './fixed-verifier.js'

const ADMIN_KEY = 'x'.repeat(40)

/** Access control over metadata whose keys arrive with `refresh`. */
function accessWith({
  adminKey = false,
  known = true,
  tokens,
}: { readonly adminKey?: boolean; readonly known?: boolean; readonly tokens?: TokenVerifier } = {}) {
  const decided = new Map<string, AccessKey>()
  let keys = new Map<string, AccessKey>()
  const world = { now: 1000, refreshes: 0, clusterId: known ? 'c' : '' }
  const metadata = {
    state: {
      accessKey: (id: string) => keys.get(id),
      get hasAccessKeys() {
        return keys.size > 0
      },
      get clusterId() {
        return world.clusterId
      },
    },
    refresh: () => {
      world.refreshes++
      world.clusterId = 'c'
      keys = new Map(decided)
      return Promise.resolve()
    },
  }
  const clock = { now: () => world.now } as Clock
  const settings = { adminKeyHash: adminKey ? hashOfKey(ADMIN_KEY) : undefined, tokens }
  const add = (fields: Partial<AccessKey> = {}): string => {
    const { id, key } = newKey()
    decided.set(id, { id, hash: hashOfKey(key), scopes: ['view'], createdAt: 0, ...fields })
    return key
  }
  return { access: new AccessControl({ settings, metadata, clock }), world, add, decided, metadata }
}

const bearer = (key: string): string => `Bearer ${key}`
const password = (key: string): string => `Basic ${Buffer.from(`me:${key}`).toString('base64')}`
const unauthenticated = expect.objectContaining({ code: 'UNAUTHENTICATED' })

test('without access control, a request needs no key, and a proxy’s credentials are ignored', () => {
  const { access } = accessWith()
  expect(access.identify(undefined)).toBeUndefined()
  expect(access.identify('Basic eDp5')).toBeUndefined()
})

test('a manager without the setting, which has no metadata yet, first looks whether there are keys', async () => {
  const { access, add, world } = accessWith({ known: false })
  add()
  await expect(access.identify(undefined)).rejects.toThrow(unauthenticated)
  expect(world.refreshes).toBe(1)
})

test('a key is taken as a token and as a password; one that was just made is never denied', async () => {
  const { access, add, world } = accessWith({ adminKey: true })
  const key = add()
  expect(await access.identify(bearer(key))).toMatchObject({
    name: expect.stringMatching(/^key [0-9a-f]{12}$/),
  })
  expect(await access.identify(password(key))).toBeDefined()
  expect(await access.identify(bearer(ADMIN_KEY))).toMatchObject({ name: 'admin key' })
  expect(world.refreshes).toBe(1)
  // The key is cached now.
  expect(access.identify(bearer(key))).not.toBeInstanceOf(Promise)
})

test.each([
  undefined,
  'Bearer',
  'Digest x',
  bearer('sluice_ab_cd'),
  bearer(`${ADMIN_KEY}x`),
  'Basic !',
  bearer(''),
])('%s is no key', async (authorization) => {
  const { access } = accessWith({ adminKey: true })
  await expect(access.identify(authorization)).rejects.toThrow(unauthenticated)
})

test('a wrong secret with a valid key id is rejected, and is not quoted', async () => {
  const { access, add } = accessWith({ adminKey: true })
  const wrong = add().replace(/.{4}$/, 'zzzz')
  const rejected = (await Promise.resolve(access.identify(bearer(wrong))).catch(
    (error: unknown) => error,
  )) as Error
  expect(rejected).toEqual(unauthenticated)
  expect(rejected.message).not.toContain('zzzz')
})

test('a key that was used before ends when it expires, and when it is revoked', async () => {
  const { access, add, world, decided, metadata } = accessWith({ adminKey: true })
  const [short, long] = [add({ expiresAt: 2000 }), add()]
  const callers = [await access.identify(bearer(short)), await access.identify(bearer(long))]
  world.now = 2000
  expect(callers.map((caller) => access.isValid(caller!))).toEqual([false, true])
  await expect(access.identify(bearer(short))).rejects.toThrow(/has expired/)
  expect(access.identify(bearer(long))).toBe(callers[1])
  // The same keys, out of a snapshot.
  for (const [id, key] of decided) decided.set(id, { ...key })
  await metadata.refresh()
  expect(access.isValid(callers[1]!)).toBe(true)
  decided.clear()
  await metadata.refresh()
  await expect(access.identify(bearer(long))).rejects.toThrow(unauthenticated)
})

test('a request is checked for every topic that it names, and is invalid if it names none', async () => {
  const { access, add } = accessWith({ adminKey: true })
  const caller = (await access.identify(bearer(add({ scopes: ['publish:orders.*'] }))))!
  const check =
    (...fields: unknown[]) =>
    (): void =>
      access.check(caller, ['publish:{topic}'], fields)
  expect(check(undefined, null, { topic: 'orders.eu', topic_name: null })).not.toThrow()
  const forbidden = expect.objectContaining({ code: 'FORBIDDEN', outcome: 'no' })
  expect(check({ topic: 'payments' })).toThrow(forbidden)
  expect(check({ topic: 'orders.eu' }, { topic_name: 'payments' })).toThrow(forbidden)
  expect(check({ topic: 'orders.eu', name: 'payments' })).toThrow(forbidden)
  expect(check({ topic: 5 })).toThrow(
    expect.objectContaining({ code: 'INVALID_REQUEST', field: 'topic_name' }),
  )
})

const SECRET = 'a secret that is long enough for tokens'

async function tokenOf(
  key: Parameters<SignJWT['sign']>[0],
  alg: string,
  claims: object = {},
): Promise<string> {
  const payload = { scope: 'openid publish:orders.*', sub: 'shop', aud: 'sluice', exp: 2, ...claims }
  return new SignJWT(payload).setProtectedHeader({ alg, kid: 'one' }).sign(key)
}

test.each(['HS256', 'RS256', 'ES256', 'RS256 of a set'])(
  'a token with %s counts until it expires',
  async (kind) => {
    const [alg] = kind.split(' ') as [string]
    const pair = alg === 'HS256' ? undefined : await generateKeyPair(alg, { extractable: true })
    const jwks = async (): Promise<string> =>
      JSON.stringify({ keys: [{ ...(await exportJWK(pair!.publicKey)), kid: 'one', alg }] })
    const keys = pair === undefined ? SECRET : kind === alg ? await exportSPKI(pair.publicKey) : await jwks()
    const { access, world } = accessWith({
      tokens: fixedVerifier(pair ? parsePublicKeys : parseSecret, keys),
    })
    const token = await tokenOf(pair?.privateKey ?? Buffer.from(SECRET), alg)
    const caller = (await access.identify(bearer(token)))!
    expect([caller.name, caller.grants.mayPublish('orders.eu'), caller.grants.mayPublish('a')]).toEqual([
      'token of "shop"',
      true,
      false,
    ])
    expect(access.identify(bearer(token))).toBe(caller)
    world.now = 2000
    await expect(access.identify(bearer(token))).rejects.toThrow(unauthenticated)
  },
)

test('a token for others, without an end, or signed otherwise does not count', async () => {
  const { publicKey } = await generateKeyPair('RS256', { extractable: true })
  const pem = await exportSPKI(publicKey)
  const shared = accessWith({ tokens: fixedVerifier(parseSecret, SECRET) }).access
  const secret = Buffer.from(SECRET)
  const wrong = [
    await tokenOf(secret, 'HS256', { aud: 'another' }),
    await tokenOf(secret, 'HS256', { exp: undefined }),
    await tokenOf(Buffer.from(`${SECRET}x`), 'HS256'),
    `${Buffer.from('{"alg":"none"}').toString('base64url')}.${Buffer.from('{"aud":"sluice","exp":2}').toString('base64url')}.`,
  ]
  for (const token of wrong) await expect(shared.identify(bearer(token))).rejects.toThrow(unauthenticated)
  // A public key must not be accepted as an HS256 secret.
  const { access } = accessWith({ tokens: fixedVerifier(parsePublicKeys, pem) })
  const forged = await tokenOf(Buffer.from(pem.trim()), 'HS256')
  await expect(access.identify(bearer(forged))).rejects.toThrow(unauthenticated)
  expect(() => fixedVerifier(parseSecret, 'short')).toThrow(/at least 32/)
})
