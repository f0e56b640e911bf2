import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { AccessControl, type Caller, readAccessSettings } from '@sluice/access'
import type { Clock } from '@sluice/foundation'
import { checkSettingNames, EnvReader, settingNames } from '@sluice/service'
import { ISSUER, MockProvider, Signer, tokenWithSecret } from './mock-provider.js'

type Env = Readonly<Record<string, string>>

const NOW = 1_000_000
const signer = new Signer('one')
let provider: MockProvider

beforeAll(async () => {
  provider = await MockProvider.start(signer)
})
afterAll(() => provider.stop())

function accessWith(env: Env): AccessControl {
  const reader = new EnvReader({ ...provider.env, ...env })
  const settings = readAccessSettings(reader)
  reader.finish()
  const state = { accessKey: () => undefined, clusterId: 'c', hasAccessKeys: false }
  const metadata = { state, refresh: () => Promise.resolve() }
  return new AccessControl({ settings, metadata, clock: { now: () => NOW * 1000 } as Clock })
}

async function identify(token: string, env: Env = {}): Promise<Caller> {
  return (await accessWith(env).identify(`Bearer ${token}`))!
}

test.each<[string, Env, object]>([
  ['Keycloak', {}, { aud: ['account', 'sluice'], scope: 'openid publish:orders email' }],
  [
    'Keycloak with roles',
    { SLUICE_JWT_SCOPE_CLAIM: 'resource_access.sluice.roles' },
    {
      scope: 'admin:*',
      resource_access: { sluice: { roles: ['publish:orders'] }, other: { roles: ['admin:*'] } },
    },
  ],
  [
    'Auth0',
    { SLUICE_JWT_SCOPE_CLAIM: 'https://shop.test/roles' },
    { 'https://shop.test/roles': ['publish:orders'] },
  ],
  ['Entra, for a user', { SLUICE_JWT_SCOPE_CLAIM: 'scp, roles' }, { scp: 'publish:orders' }],
  ['Entra, for a service', { SLUICE_JWT_SCOPE_CLAIM: 'scp, roles' }, { roles: [7, null, 'publish:orders'] }],
  [
    'Cognito',
    {
      SLUICE_JWT_AUDIENCE_CLAIM: 'client_id',
      SLUICE_JWT_AUDIENCE: 'web,app',
      SLUICE_JWT_SCOPE_PREFIX: 'sluice/',
    },
    { aud: undefined, client_id: 'app', scope: 'sluice/publish:orders admin:* others/admin:*' },
  ],
  [
    'Kubernetes',
    { SLUICE_JWT_SUBJECT_SCOPES: 'system:serviceaccount:shop:web=view publish:orders, shop=admin:*' },
    { aud: ['sluice'], sub: 'system:serviceaccount:shop:web' },
  ],
  [
    'a second issuer',
    { SLUICE_JWT_ISSUER: `https://old.test/,${ISSUER}` },
    { scope: 'publish:orders', sub: 42 },
  ],
  ['a provider whose clock is ahead', {}, { scope: 'publish:orders', nbf: NOW + 5 }],
  [
    'a provider whose clock is behind',
    { SLUICE_JWT_CLOCK_TOLERANCE_MS: '60000' },
    { scope: 'publish:orders', exp: NOW - 59 },
  ],
])('a token of %s gets its scopes and no others', async (_provider, env, claims) => {
  const { grants } = await identify(signer.token(claims), env)
  expect([grants.mayPublish('orders'), grants.mayPublish('payments')]).toEqual([true, false])
})

test.each<[string, string]>([
  ['expired 5 s ago', signer.token({ exp: NOW - 5 })],
  ['not valid for another 6 s', signer.token({ nbf: NOW + 6 })],
  ['"exp" claim is missing', signer.token({ exp: undefined })],
  ['audience ("aud") is "account"', signer.token({ aud: 'account' })],
  ['audience ("aud") is missing', signer.token({ aud: undefined })],
  ['issuer ("iss") is "https://idp.test/other"', signer.token({ iss: 'https://idp.test/other' })],
  ['issuer ("iss") is missing', signer.token({ iss: undefined })],
  ['key id ("kid") is "two"', new Signer('two').token()],
  ['signature is invalid', new Signer('one').token({ aud: 'account' })],
  ['algorithm ("alg") is "HS256"', tokenWithSecret(JSON.stringify(signer.jwk))],
  ['not a well-formed signed JWT', `${signer.token()}.a.b`],
  ['the access key or token is invalid', 'nonsense'],
])('a rejection gives the reason: %s', async (reason, token) => {
  await expect(identify(token)).rejects.toMatchObject({
    code: 'UNAUTHENTICATED',
    message: expect.stringContaining(reason),
  })
})

test('a cached token is rejected once its key has left the JWKS', async () => {
  const access = accessWith({})
  const authorization = `Bearer ${signer.token()}`
  const caller = (await access.identify(authorization))!
  const next = new Signer('next')
  provider.keys = [next.jwk]
  try {
    await access.identify(`Bearer ${next.token()}`)
    expect(access.isValid(caller)).toBe(false)
    await expect(access.identify(authorization)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  } finally {
    provider.keys = [signer.jwk]
  }
})

test('a secret and a public key are each accepted only in their own setting', async () => {
  const folder = mkdtempDisposableSync(join(tmpdir(), 'sluice-tokens-'))
  const saved = (setting: string, text: string): Env => {
    writeFileSync(join(folder.path, 'file'), text)
    return { SLUICE_JWT_JWKS_URL: '', [setting]: join(folder.path, 'file') }
  }
  const secret = 'our.very.long.and.secret.signing.key'
  const publicKey = JSON.stringify(signer.jwk)
  try {
    await identify(tokenWithSecret(secret), saved('SLUICE_JWT_SECRET_FILE', secret))
    await identify(signer.token(), saved('SLUICE_JWT_KEY_FILE', publicKey))
    expect(() => accessWith(saved('SLUICE_JWT_KEY_FILE', secret))).toThrow(
      'belongs in SLUICE_JWT_SECRET_FILE',
    )
    expect(() => accessWith(saved('SLUICE_JWT_SECRET_FILE', publicKey))).toThrow(
      'belong in SLUICE_JWT_KEY_FILE',
    )
  } finally {
    folder.remove()
  }
})

const RULE_SETTINGS = [...settingNames().known].filter((name) => /^SLUICE_JWT_(?!.*_(FILE|URL)$)/.test(name))

test.each(RULE_SETTINGS)('%s without a source of keys is rejected', (name) => {
  const reader = new EnvReader({ [name]: '1' })
  readAccessSettings(reader)
  expect(() => reader.finish()).toThrow(`${name} has no effect without one of`)
})

test.each(['SLUICE_JWT_SECRET', 'SLUICE_JWT_KEY'])('%s is rejected with the name of its setting', (name) => {
  expect(() => checkSettingNames({ [name]: 'our.very.long.and.secret.signing.key' })).toThrow(
    `${name} is not a setting; did you mean ${name}_FILE?`,
  )
})

test.each<[Env, string]>([
  [{ SLUICE_JWT_ISSUER: '' }, 'requires SLUICE_JWT_ISSUER'],
  [{ SLUICE_JWT_AUDIENCE: '' }, 'SLUICE_JWT_AUDIENCE is not set'],
  [{ SLUICE_JWT_JWKS_URL: 'http://idp.localhost/keys' }, 'must be an https URL'],
  [{ SLUICE_JWT_JWKS_URL: 'https://me:secret@127.0.0.1/keys' }, 'without a user name or password'],
  [{ SLUICE_JWT_KEY_FILE: 'jwks.json' }, 'are both set'],
  [{ SLUICE_JWT_SECRET_FILE: 'jwt.secret' }, 'are both set'],
  [{ SLUICE_JWT_SUBJECT_SCOPES: 'web' }, 'is not of the form subject=scope'],
  [{ SLUICE_JWT_SUBJECT_SCOPES: 'web=write:orders' }, 'is not a valid scope'],
  [{ SLUICE_JWT_CLOCK_TOLERANCE_MS: '300001' }, 'must be an integer from 0 to 300000'],
])('the settings %j are rejected', (env, message) => {
  expect(() => accessWith(env)).toThrow(message)
})
