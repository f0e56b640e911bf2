import { toScope } from '@sluice/contracts'
import { systemClock } from '@sluice/foundation'
import type { EnvReader } from '@sluice/service'
import { jwksUrlSource, keyFileSource } from './key-sources.js'
import { type KeySource, SigningKeys } from './signing-keys.js'
import { KeyFileError, parsePublicKeys, parseSecret } from './token-keys.js'
import { type TokenRules, TokenVerifier } from './token-verifier.js'

const CLOCK_TOLERANCE_MS = { min: 0, max: 300_000, fallback: 5000 }

const KEY_FILES = {
  SLUICE_JWT_KEY_FILE: { content: 'a public key or a JWKS', parse: parsePublicKeys },
  SLUICE_JWT_SECRET_FILE: { content: 'a shared secret', parse: parseSecret },
} as const

/** Each of these settings turns on tokens. */
export const TOKEN_KEY_SETTINGS = [
  'SLUICE_JWT_JWKS_URL',
  'SLUICE_JWT_KEY_FILE',
  'SLUICE_JWT_SECRET_FILE',
] as const

/** Without a key, these settings would leave a cluster open that its operator believes to require tokens. */
const RULE_SETTINGS = [
  'SLUICE_JWT_ISSUER',
  'SLUICE_JWT_AUDIENCE',
  'SLUICE_JWT_AUDIENCE_CLAIM',
  'SLUICE_JWT_CLOCK_TOLERANCE_MS',
  'SLUICE_JWT_SCOPE_CLAIM',
  'SLUICE_JWT_SCOPE_PREFIX',
  'SLUICE_JWT_SUBJECT_SCOPES',
] as const

/** Returns `undefined` if tokens are not accepted. */
export function readTokenSettings(reader: EnvReader): TokenVerifier | undefined {
  const isSet = (name: string): boolean => reader.string(name, { fallback: '' }) !== ''
  const [setting, other] = TOKEN_KEY_SETTINGS.filter(isSet)
  const rules = rulesOf(reader)
  if (setting === undefined) {
    for (const name of RULE_SETTINGS.filter(isSet))
      reader.reject(`${name} has no effect without one of ${TOKEN_KEY_SETTINGS.join(', ')}`)
    return undefined
  }
  if (other !== undefined) reader.reject(`${setting} and ${other} are both set; set only one of them`)
  if (setting === 'SLUICE_JWT_JWKS_URL' && rules.issuers.length === 0)
    reader.reject(
      'SLUICE_JWT_JWKS_URL requires SLUICE_JWT_ISSUER, because a provider can sign the tokens of all its tenants with the same keys',
    )
  const audience = reader.string('SLUICE_JWT_AUDIENCE')
  // An `aud` claim can contain commas. Another claim, such as `client_id`, differs between applications.
  const audiences = rules.audienceClaim === 'aud' ? audience : reader.list('SLUICE_JWT_AUDIENCE', String)
  const source =
    setting === 'SLUICE_JWT_JWKS_URL'
      ? reader.parse<KeySource | undefined>(setting, jwksUrlSource)
      : fileSourceOf(reader, setting)
  return source && new TokenVerifier(new SigningKeys(source, systemClock), audiences, rules)
}

function rulesOf(reader: EnvReader): Required<TokenRules> {
  const scopeClaims = reader.list('SLUICE_JWT_SCOPE_CLAIM', String)
  return {
    issuers: reader.list('SLUICE_JWT_ISSUER', String),
    audienceClaim: reader.string('SLUICE_JWT_AUDIENCE_CLAIM', { fallback: 'aud' }),
    clockToleranceMs: reader.integer('SLUICE_JWT_CLOCK_TOLERANCE_MS', CLOCK_TOLERANCE_MS),
    scopeClaims: scopeClaims.length > 0 ? scopeClaims : ['scope'],
    scopePrefix: reader.string('SLUICE_JWT_SCOPE_PREFIX', { fallback: '' }),
    subjectScopes: reader.parse('SLUICE_JWT_SUBJECT_SCOPES', parseSubjectScopes, new Map()),
  }
}

/** Parses comma-separated entries of the form `subject=scope scope`. */
function parseSubjectScopes(text: string): ReadonlyMap<string, readonly string[]> {
  const scopesBySubject = new Map<string, readonly string[]>()
  for (const entry of text.split(',').filter((part) => part.trim() !== '')) {
    const [, subject, scopes] = /^(.*\S)\s*=\s*([^=]+)$/.exec(entry.trim()) ?? []
    if (subject === undefined || scopes === undefined)
      throw new Error(`"${entry.trim()}" is not of the form subject=scope scope`)
    const checked = scopes.split(/\s+/).map((scope) => toScope(scope))
    scopesBySubject.set(subject, [...(scopesBySubject.get(subject) ?? []), ...checked])
  }
  return scopesBySubject
}

function fileSourceOf(reader: EnvReader, setting: keyof typeof KEY_FILES): KeySource | undefined {
  const { content, parse } = KEY_FILES[setting]
  try {
    return keyFileSource(setting, reader.path(setting), parse)
  } catch (error) {
    // Other errors may quote the file, which may hold a secret.
    const reason = error instanceof KeyFileError ? error.message : 'it cannot be parsed'
    reader.reject(`${setting} must be a file with ${content}: ${reason}`)
    return undefined
  }
}
