import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { eventually, ManualClock } from '@sluice/foundation/testing'
import { jwksUrlSource, keyFileSource } from '../src/key-sources.js'
import { type KeySource, SigningKeys } from '../src/signing-keys.js'
import { parsePublicKeys } from '../src/token-keys.js'
import { TokenVerifier } from '../src/token-verifier.js'
import { MockProvider, Signer, tokenWithSecret } from './mock-provider.js'

const MINUTE_MS = 60_000
const UNAVAILABLE = { code: 'NOT_READY', retriable: true }
const [first, second, stranger] = [new Signer('first'), new Signer('second'), new Signer('stranger')]

let clock: ManualClock
let verifier: TokenVerifier
let warnings: string[]

function start(source: KeySource): void {
  clock = new ManualClock()
  warnings = []
  verifier = new TokenVerifier(new SigningKeys(source, clock), 'sluice')
  verifier.start({ warn: (message) => warnings.push(message) })
}

async function accepts(signer: Signer): Promise<boolean> {
  return (await verifier.callerOf(signer.token(), Date.now())) !== undefined
}

describe('a JWKS URL', () => {
  let provider: MockProvider
  const fail = (response: ServerResponse): void => void response.writeHead(503).end()

  beforeEach(async () => {
    provider = await MockProvider.start(first)
  })
  afterEach(() => provider.stop())

  test('is downloaded once for concurrent tokens, and again for the first token of a new key', async () => {
    start(jwksUrlSource(provider.url))
    expect(await Promise.all([accepts(first), accepts(first)])).toEqual([true, true])
    expect(provider.requestCount).toBe(1)
    provider.keys = [first.jwk, second.jwk]
    expect(await Promise.all([accepts(second), accepts(second), accepts(first)])).toEqual([true, true, true])
    expect(provider.requestCount).toBe(2)
  })

  test('is downloaded at most every five seconds for unknown keys', async () => {
    start(jwksUrlSource(provider.url))
    for (let i = 0; i < 20; i++) expect(await accepts(stranger)).toBe(false)
    expect(provider.requestCount).toBe(2)
    clock.advance(5000)
    expect(await accepts(stranger)).toBe(false)
    expect(provider.requestCount).toBe(3)
  })

  test('withdraws a removed key after a minute, also from open connections, and keeps the others', async () => {
    provider.keys = [first.jwk, second.jwk]
    start(jwksUrlSource(provider.url))
    const removed = (await verifier.callerOf(first.token(), Date.now()))!
    const kept = (await verifier.callerOf(second.token(), Date.now()))!
    provider.keys = [second.jwk]
    clock.advance(MINUTE_MS)
    await eventually(() => expect(removed.isSignerTrusted!()).toBe(false))
    expect([kept.isSignerTrusted!(), await accepts(first)]).toEqual([true, false])
  })

  test('keeps its keys through an outage of an hour, then fails closed, and recovers', async () => {
    start(jwksUrlSource(provider.url))
    const caller = (await verifier.callerOf(first.token(), Date.now()))!
    provider.fault = fail
    clock.advance(60 * MINUTE_MS)
    expect(await accepts(first)).toBe(true)
    await expect(accepts(second)).rejects.toMatchObject(UNAVAILABLE)
    expect(warnings).toEqual([expect.stringContaining('HTTP status 503. The previous keys stay in use.')])
    clock.advance(1)
    await expect(accepts(first)).rejects.toMatchObject(UNAVAILABLE)
    expect([caller.isSignerTrusted!(), provider.requestCount]).toEqual([false, 2])
    provider.fault = undefined
    clock.advance(5000)
    expect(await accepts(first)).toBe(true)
  })

  test.each<[string, (response: ServerResponse) => void]>([
    ['HTTP status 302', (response) => response.writeHead(302, { location: provider.url }).end()],
    ['not a JWKS', (response) => response.end('a'.repeat(40))],
    ['not a JWKS', (response) => response.end(JSON.stringify({ kty: 'oct', k: 'a'.repeat(60) }))],
    ['exceeds 1048576 bytes', (response) => response.write(Buffer.alloc(2 ** 20 + 1))],
  ])('accepts no token, and logs why, after a response with the defect: %s', async (reason, fault) => {
    provider.fault = fault
    start(jwksUrlSource(provider.url, MINUTE_MS))
    await expect(accepts(first)).rejects.toMatchObject(UNAVAILABLE)
    expect(warnings).toEqual([expect.stringContaining(reason)])
  })

  test('may be compressed', async () => {
    provider.fault = (response) =>
      response.setHeader('content-encoding', 'gzip').end(gzipSync(JSON.stringify({ keys: [first.jwk] })))
    start(jwksUrlSource(provider.url))
    expect(await accepts(first)).toBe(true)
  })

  test('gives up on a response that never ends', async () => {
    provider.fault = (response) => response.write('{')
    start(jwksUrlSource(provider.url, 50))
    await expect(accepts(first)).rejects.toMatchObject(UNAVAILABLE)
    expect(warnings).toEqual([expect.stringContaining('no response within 50 ms')])
  })

  test.each<[string, object]>([
    ['its "alg" does not fit its key', { ...second.jwk, alg: 'ES384' }],
    ['its "alg" does not fit its key', { ...second.jwk, alg: 'none' }],
    ['its "use" or "key_ops"', { ...second.jwk, use: 'enc' }],
    ['it is damaged', { ...second.jwk, x: 7 }],
    ['it is a secret', { kty: 'oct', k: 'a'.repeat(60) }],
    ['its key type is ed448', generateKeyPairSync('ed448').publicKey.export({ format: 'jwk' })],
    [
      'its RSA key has 1024 bits',
      generateKeyPairSync('rsa', { modulusLength: 1024 }).publicKey.export({ format: 'jwk' }),
    ],
  ])('logs an unusable key once, and tells its clients: %s', async (reason, jwk) => {
    provider.keys = [{ ...jwk, kid: 'second' }, first.jwk]
    start(jwksUrlSource(provider.url))
    const rejections: string[] = []
    await verifier.callerOf(second.token(), Date.now(), (rejection) => rejections.push(rejection))
    expect(rejections).toEqual([expect.stringContaining(reason)])
    expect([await accepts(first), provider.requestCount]).toEqual([true, 2])
    expect(warnings).toEqual([expect.stringContaining(`the key "second" at SLUICE_JWT_JWKS_URL: ${reason}`)])
  })

  test('logs at most 20 unusable keys, and counts the others', async () => {
    const keys = [null, 7, 'text', ...Array.from({ length: 97 }, () => ({})), first.jwk]
    provider.fault = (response) => response.end(JSON.stringify({ keys }))
    start(jwksUrlSource(provider.url))
    expect(await accepts(first)).toBe(true)
    expect(warnings.slice(20)).toEqual(['Ignoring 80 more keys at SLUICE_JWT_JWKS_URL.'])
  })

  test('ignores keys that are not for verifying signatures', async () => {
    const secret = 's'.repeat(40)
    const oct = { kty: 'oct', k: Buffer.from(secret).toString('base64url') }
    provider.keys = [oct, { ...stranger.jwk, use: 'enc' }, { ...second.jwk, key_ops: ['encrypt'] }, first.jwk]
    start(jwksUrlSource(provider.url))
    expect([await accepts(first), await accepts(second), await accepts(stranger)]).toEqual([
      true,
      false,
      false,
    ])
    expect(await verifier.callerOf(tokenWithSecret(secret), Date.now())).toBeUndefined()
  })
})

describe('a key file', () => {
  let folder: string
  let file: string

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'sluice-keys-'))
    file = join(folder, 'jwks.json')
    writeFileSync(file, JSON.stringify({ keys: [first.jwk] }))
    start(keyFileSource('SLUICE_JWT_KEY_FILE', file, parsePublicKeys))
  })
  afterEach(() => rmSync(folder, { recursive: true }))

  test('is reloaded without a restart', async () => {
    writeFileSync(file, JSON.stringify({ keys: [second.jwk] }))
    expect([await accepts(second), await accepts(first)]).toEqual([true, false])
  })

  test('keeps its public keys if other text replaces them, and never uses that text as a secret', async () => {
    const text = 'the provider is closed for maintenance today'
    writeFileSync(file, text)
    clock.advance(120 * MINUTE_MS)
    expect(await verifier.callerOf(tokenWithSecret(text), Date.now())).toBeUndefined()
    expect(await accepts(first)).toBe(true)
    expect(warnings).toEqual([expect.stringContaining('it has no public key')])
  })
})
