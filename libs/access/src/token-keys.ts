import {
  createHash,
  createPublicKey,
  createSecretKey,
  type KeyObject,
  type webcrypto,
  X509Certificate,
} from 'node:crypto'
import { decodeText, messageOf } from '@sluice/foundation'
import { algorithmsOf } from './key-algorithms.js'

/** A parsed JWK, whose fields are not checked yet. */
type JsonWebKey = webcrypto.JsonWebKey & { readonly kid?: unknown }

/** A key that verifies tokens. The key determines the algorithms, so a public key is never used as an HMAC secret. */
export interface TokenKey {
  readonly key: KeyObject
  readonly algorithms: readonly string[]
  /** The key's `kid` in a JWKS. A key without an id is tried for every token. */
  readonly id?: string | undefined
  /** Identifies the key across reloads. */
  readonly fingerprint: string
}

/** An entry of a JWKS or PEM file that cannot verify tokens. It does not invalidate the other entries (RFC 7517 §5). */
export interface IgnoredKey {
  readonly id: string | undefined
  readonly reason: string
}

export interface KeySet {
  readonly keys: readonly TokenKey[]
  readonly ignored?: readonly IgnoredKey[]
}

/** The message quotes nothing from the file. */
export class KeyFileError extends Error {
  override readonly name = 'KeyFileError'
}

/** A secret is at least as long as its algorithm's hash. */
const SECRET_LENGTHS_MIN = [
  ['HS256', 32],
  ['HS384', 48],
  ['HS512', 64],
] as const
const PEM_PUBLIC_KEY = /-----BEGIN (?:RSA )?PUBLIC KEY-----[^-]*-----END (?:RSA )?PUBLIC KEY-----/g
/** Text in one of these formats was meant to be read by others, so it is not a secret. */
const PUBLIC_FORMATS = [
  ['HTML or XML', /<([\w:.-]+)[\s>].*<\/\1>|^<(?:\?xml|!doctype|html)\b/is],
  ['a URL', /^[a-z]+:\/\/\S+$/i],
  ['an SSH key', /\b(?:ssh|ecdsa)-\S+ AAAA|BEGIN SSH2/],
] as const

/**
 * Parses a file of public keys: a JWKS, a JWK, or a public key or certificate in PEM, DER or base64. It never yields a
 * secret.
 * @throws KeyFileError
 */
export function parsePublicKeys(file: Buffer): KeySet {
  const binary = keyOfDer(file)
  if (binary !== undefined) return { keys: [publicKey(binary)] }
  const text = textOf(file)
  // Several public keys are a rotation. Several certificates are a chain, whose issuers must not sign tokens.
  const blocks = text.match(PEM_PUBLIC_KEY) ?? []
  if (blocks.length > 1) return keysOfRotation(blocks.map(keyOfText))
  const json: JsonWebKey = jsonOf(text) ?? {}
  const key = keyOfText(text) ?? keyOfJwk(json)
  const keys = key === undefined ? keysOfSet(json) : { keys: [publicKey(key, json.alg)] }
  if (keys !== undefined) return keys
  throw new KeyFileError(
    'it has no public key in PEM, DER, base64, JWK or JWKS format. Save a public key as PEM. Only a secret that is never published belongs in SLUICE_JWT_SECRET_FILE',
  )
}

/**
 * Parses a file with a shared secret: a JWK of the type `oct`, or the secret itself.
 * @throws KeyFileError also for a public key or other public text, with which anybody could sign tokens
 */
export function parseSecret(file: Buffer): KeySet {
  const text = textOf(file)
  const jwk: JsonWebKey | undefined = jsonOf(text)
  if (jwk?.kty === 'oct' && typeof jwk.k === 'string')
    return { keys: [secretKey(Buffer.from(jwk.k, 'base64url'), jwk.alg)] }
  if (jwk !== undefined || text.includes('"kty"') || text.startsWith('{'))
    throw new KeyFileError(
      'it is JSON, but not {"kty":"oct","k":"<base64url>"}. Public keys belong in SLUICE_JWT_KEY_FILE',
    )
  const [format] = PUBLIC_FORMATS.find(([, syntax]) => syntax.test(text)) ?? []
  if (format !== undefined)
    throw new KeyFileError(
      `it is ${format}, which anybody could know. If it is a secret, save it as {"kty":"oct","k":"<base64url>"}`,
    )
  return { keys: [secretKey(Buffer.from(text))] }
}

/**
 * Parses a downloaded JWKS. Unlike a key file, it is public, so it never yields a secret.
 * @throws KeyFileError
 */
export function parseJwks(text: string): KeySet {
  const keys = keysOfSet(jsonOf(text) ?? {})
  if (keys === undefined)
    throw new KeyFileError('it is not a JWKS; use the "jwks_uri" of the OpenID Connect discovery document')
  return keys
}

function textOf(file: Buffer): string {
  try {
    return decodeText(file, 'the file').trim()
  } catch (cause) {
    throw new KeyFileError(messageOf(cause), { cause })
  }
}

function jsonOf(text: string): object | undefined {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && value !== null ? value : undefined
  } catch {
    return undefined
  }
}

function keysOfRotation(blocks: readonly (KeyObject | undefined)[]): KeySet {
  const keys = blocks.flatMap((key) => (key === undefined ? [] : publicKey(key)))
  if (keys.length === 0) throw new KeyFileError('its PEM blocks are damaged')
  const ignored = blocks.flatMap((key, index) =>
    key === undefined ? { id: undefined, reason: `PEM block ${index + 1} is damaged` } : [],
  )
  return { keys, ignored }
}

/** Returns `undefined` if the JSON is not a JWKS. */
function keysOfSet(json: object): KeySet | undefined {
  const entries = 'keys' in json ? json.keys : undefined
  if (!Array.isArray(entries)) return undefined
  const keys: TokenKey[] = []
  const ignored: IgnoredKey[] = []
  for (const jwk of entries as readonly (JsonWebKey | null)[]) {
    const id = typeof jwk?.kid === 'string' ? jwk.kid : undefined
    try {
      keys.push({ ...keyOfEntry(jwk ?? {}), id })
    } catch (error) {
      if (!(error instanceof KeyFileError)) throw error
      ignored.push({ id, reason: error.message })
    }
  }
  return { keys, ignored }
}

function keyOfEntry(jwk: JsonWebKey): TokenKey {
  if (jwk.kty === 'oct') throw new KeyFileError('it is a secret, and a JWKS provides only public keys')
  const key = keyOfJwk(jwk)
  if (key === undefined) throw new KeyFileError('it is damaged, or has an unknown key type')
  const { alg, use = 'sig', key_ops: operations } = jwk
  if (use !== 'sig' || (Array.isArray(operations) && !operations.includes('verify')))
    throw new KeyFileError('its "use" or "key_ops" does not allow verifying signatures')
  return publicKey(key, alg)
}

function keyOfJwk(key: JsonWebKey): KeyObject | undefined {
  return attempt(() => createPublicKey({ key, format: 'jwk' }))
}

/** Parses PEM, or DER in base64, as Keycloak shows it. */
function keyOfText(text: string): KeyObject | undefined {
  return attempt(() => createPublicKey(text)) ?? keyOfDer(Buffer.from(text, 'base64'))
}

function keyOfDer(key: Buffer): KeyObject | undefined {
  return (
    attempt(() => createPublicKey({ key, format: 'der', type: 'spki' })) ??
    attempt(() => new X509Certificate(key).publicKey)
  )
}

function publicKey(key: KeyObject, declared?: unknown): TokenKey {
  const algorithms = algorithmsOf(key, declared)
  if (typeof algorithms === 'string') throw new KeyFileError(algorithms)
  return { key, algorithms, fingerprint: fingerprintOf(key.export({ type: 'spki', format: 'der' })) }
}

function secretKey(secret: Buffer, declared: unknown = 'HS256'): TokenKey {
  const text = secret.toString()
  if ([secret, Buffer.from(text, 'base64'), Buffer.from(text, 'hex')].some(isPublicKey))
    throw new KeyFileError('it is a public key or a certificate, which belongs in SLUICE_JWT_KEY_FILE')
  const entry = SECRET_LENGTHS_MIN.find(([algorithm]) => algorithm === declared)
  if (entry === undefined) throw new KeyFileError('the "alg" of a secret must be HS256, HS384 or HS512')
  const [algorithm, lengthMin] = entry
  if (secret.length < lengthMin)
    throw new KeyFileError(`it is too short: a secret has at least ${lengthMin} bytes`)
  return { key: createSecretKey(secret), algorithms: [algorithm], fingerprint: fingerprintOf(secret) }
}

function isPublicKey(bytes: Buffer): boolean {
  if (bytes.includes('-----BEGIN') || bytes.includes('"kty"') || keyOfDer(bytes) !== undefined) return true
  // A few random bytes can pass for PKCS #1, which is just two integers.
  const rsa = attempt(() => createPublicKey({ key: bytes, format: 'der', type: 'pkcs1' }))
  return (rsa?.asymmetricKeyDetails?.modulusLength ?? 0) >= 1024
}

function fingerprintOf(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('base64')
}

/** Drops the parser's error, because its message may quote a secret. */
function attempt<T>(parse: () => T): T | undefined {
  try {
    return parse()
  } catch {
    return undefined
  }
}
