import {
  createHash,
  createPublicKey,
  createSecretKey,
  type KeyObject,
  type webcrypto,
  X509Certificate,
} from 'node:crypto'
import { decodeText, hasByteOrderMark } from '@sluice/foundation'
import { algorithmsOf } from './key-algorithms.js'
import { hasSignsOfDer, hasSignsOfPublicKey } from './public-key-signs.js'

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
const PEM_BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([\w+/=\s\\]+)-----END \1-----/g
/**
 * Matches the error pages that a failed download leaves in a file. Such text is public, so it must not become a secret.
 */
const ERROR_PAGE =
  /<!doctype |<\?xml |<\/[a-z][a-z0-9]{2,}>|<a href=|^HTTP\/\d|\b(not found|moved permanently|redirecting to|bad (request|gateway)|(service|temporarily) unavailable|internal server error|access denied|gateway time-?out|upstream (connect|request)|no healthy upstream)\b/i

/**
 * Parses a key file: a JWKS, a JWK, a public key or certificate (PEM, or DER as binary, base64 or hex), or a secret.
 * The content is only treated as a secret if nothing in it resembles a public key.
 * @throws KeyFileError
 */
export function parseTokenKeys(file: Buffer): KeySet {
  const text = decodeText(file).trim()
  const json = jsonOf(text)
  if (json !== undefined) return keysOfJson(json)
  // Several public keys are a rotation. Several certificates are a chain, whose issuers must not sign tokens.
  const rotated = [...text.matchAll(PEM_BLOCK)].flatMap(([block, label]) =>
    label!.endsWith('PUBLIC KEY') ? [keyOfPem(block)] : [],
  )
  if (rotated.length > 1) return keysOfRotation(rotated)
  const key = keyOfPem(text) ?? keyOfDer(file) ?? keyOfEncoded(text)
  if (key !== undefined) return { keys: [publicKey(key)] }
  if (ERROR_PAGE.test(text))
    throw new KeyFileError(
      'it looks like a web page or an HTTP error that was downloaded in place of a key. If it is a secret, save it as {"kty":"oct","k":"<the secret in base64url>"}',
    )
  if (text.startsWith('{')) throw new KeyFileError('it begins like JSON, but is not valid JSON')
  if (hasSignsOfPublicKey(text) || hasSignsOfDer(file))
    throw new KeyFileError(
      'it looks like a public key, or a reference to one, in a form that is damaged or not supported. Save a public key as PEM or JWKS. If it is a secret, save it as {"kty":"oct","k":"<the secret in base64url>"}',
    )
  // Line breaks inside a secret are part of the secret.
  const secret = hasByteOrderMark(file) && file[0] !== 0xef ? text : file.toString('utf8').trim()
  return { keys: [secretKey(Buffer.from(secret), secret.length)] }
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

function keysOfJson(json: object): KeySet {
  const jwk = json as JsonWebKey
  if (jwk.kty === 'oct' && typeof jwk.k === 'string') {
    const secret = Buffer.from(jwk.k, 'base64url')
    return { keys: [secretKey(secret, secret.length, jwk.alg)] }
  }
  const key = attempt(() => createPublicKey({ key: jwk, format: 'jwk' }))
  if (key !== undefined) return { keys: [publicKey(key, jwk.alg)] }
  const keys = keysOfSet(json)
  if (keys === undefined) throw new KeyFileError('it is JSON, but neither a JWKS nor a JWK')
  return keys
}

/** Returns `undefined` if the JSON is not a JWKS. */
function keysOfSet({ keys: entries }: { readonly keys?: unknown }): KeySet | undefined {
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
  const key = attempt(() => createPublicKey({ key: jwk, format: 'jwk' }))
  if (key === undefined) throw new KeyFileError('it is damaged, or has an unknown key type')
  const { alg, use = 'sig', key_ops: operations } = jwk
  if (use !== 'sig' || (Array.isArray(operations) && !operations.includes('verify')))
    throw new KeyFileError('its "use" or "key_ops" does not allow verifying signatures')
  return publicKey(key, alg)
}

/**
 * Parses a public key or certificate in PEM format. Tolerates text around the PEM blocks, indentation, and line breaks
 * that became spaces or `\n`.
 */
function keyOfPem(text: string): KeyObject | undefined {
  const blocks = [...text.matchAll(PEM_BLOCK)].map(([, label = '', body = '']) => {
    const base64 = body.replace(/\\[nr]|[\\\s]/g, '').replace(/.{64}(?=.)/g, '$&\n')
    return `-----BEGIN ${label}-----\n${base64}\n-----END ${label}-----\n`
  })
  return attempt(() => createPublicKey(blocks.join('')))
}

function keyOfDer(key: Buffer): KeyObject | undefined {
  return (
    attempt(() => createPublicKey({ key, format: 'der', type: 'spki' })) ??
    attempt(() => new X509Certificate(key).publicKey) ??
    // Random bytes can pass for PKCS #1, which is just two integers.
    (hasSignsOfDer(key) ? attempt(() => createPublicKey({ key, format: 'der', type: 'pkcs1' })) : undefined)
  )
}

/** Parses DER in base64 (as Keycloak shows it) or in hex, or PEM in base64 (as a Kubernetes secret holds it). */
function keyOfEncoded(text: string): KeyObject | undefined {
  const compact = text.replace(/[\s:"']/g, '')
  const bytes = Buffer.from(compact, /^[0-9a-f]+$/i.test(compact) ? 'hex' : 'base64')
  return keyOfDer(bytes) ?? keyOfPem(decodeText(bytes))
}

function publicKey(key: KeyObject, declared?: unknown): TokenKey {
  const algorithms = algorithmsOf(key, declared)
  if (typeof algorithms === 'string') throw new KeyFileError(algorithms)
  return { key, algorithms, fingerprint: fingerprintOf(key.export({ type: 'spki', format: 'der' })) }
}

function secretKey(secret: Buffer, length: number, declared: unknown = 'HS256'): TokenKey {
  const entry = SECRET_LENGTHS_MIN.find(([algorithm]) => algorithm === declared)
  if (entry === undefined) throw new KeyFileError('the "alg" of a secret must be HS256, HS384 or HS512')
  const [algorithm, lengthMin] = entry
  if (length < lengthMin)
    throw new KeyFileError(`it is too short: a secret has at least ${lengthMin} characters`)
  return { key: createSecretKey(secret), algorithms: [algorithm], fingerprint: fingerprintOf(secret) }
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
