import { Grants } from '@sluice/contracts'
import { decodeProtectedHeader, errors, type JWTPayload, jwtVerify } from 'jose'
import type { Caller } from './caller.js'
import { quote } from './quoted-claim.js'
import type { SigningKeys, WarningLog } from './signing-keys.js'
import type { IgnoredKey, TokenKey } from './token-keys.js'
import { type ScopeRules, scopesOf } from './token-scopes.js'

/** The checks of a token in addition to its signature, expiry and audience. */
export interface TokenRules extends ScopeRules {
  /** The accepted `iss` claims. Default: any issuer. */
  readonly issuers?: readonly string[]
  /** The claim that names the audience. Default: `aud`. */
  readonly audienceClaim?: string
  /** The allowed difference between the issuer's clock and this one, for `exp` and `nbf`. Default 0. */
  readonly clockToleranceMs?: number
}

/** The message is safe to return to the client. */
class TokenRejection extends Error {}
/** None of the keys verifies a token. Reloaded keys might. */
class UnknownSigner extends TokenRejection {}

/** Verifies JSON Web Tokens (RFC 7519) that an external issuer created for this cluster. */
export class TokenVerifier {
  readonly #keys: SigningKeys
  readonly #audiences: readonly unknown[]
  readonly #rules: TokenRules

  constructor(keys: SigningKeys, audiences: string | readonly string[], rules: TokenRules = {}) {
    this.#keys = keys
    this.#audiences = [audiences].flat()
    this.#rules = rules
  }

  start(log: WarningLog): void {
    this.#keys.start(log)
  }

  /** @throws BrokerError NOT_READY if there is no signing key and the identity provider is unavailable */
  async checkKeys(): Promise<void> {
    if ((await this.#keys.current()).length === 0) await this.#keys.afterMiss()
  }

  /**
   * Returns the caller that a token identifies, or `undefined` if the token is invalid or has expired.
   * @param onRejection receives the reason why the token is not accepted
   * @throws BrokerError NOT_READY if the token's key is unknown and the identity provider is unavailable
   */
  async callerOf(
    token: string,
    now: number,
    onRejection?: (reason: string) => void,
  ): Promise<Caller | undefined> {
    try {
      return await this.#verify(token, await this.#keys.current(), now).catch(async (error: unknown) => {
        if (!(error instanceof UnknownSigner)) throw error
        return this.#verify(token, await this.#keys.afterMiss(), now)
      })
    } catch (error) {
      if (!(error instanceof TokenRejection)) throw error
      onRejection?.(error.message)
      return undefined
    }
  }

  async #verify(token: string, keys: readonly TokenKey[], now: number): Promise<Caller> {
    for (const key of candidatesFor(token, keys, this.#keys.ignored)) {
      try {
        const { payload } = await jwtVerify(token, key.key, {
          algorithms: [...key.algorithms],
          requiredClaims: ['exp'],
          currentDate: new Date(now),
          clockTolerance: (this.#rules.clockToleranceMs ?? 0) / 1000,
        })
        return this.#callerWith(payload, key)
      } catch (error) {
        if (error instanceof errors.JWSSignatureVerificationFailed) continue
        throw error instanceof errors.JOSEError ? new TokenRejection(reasonOf(error, now)) : error
      }
    }
    throw new UnknownSigner("the token's signature is invalid")
  }

  #callerWith(claims: JWTPayload, key: TokenKey): Caller {
    const { issuers = [], audienceClaim = 'aud', clockToleranceMs = 0 } = this.#rules
    const { iss, sub = '', exp, [audienceClaim]: audience } = claims
    if (issuers.length > 0 && !issuers.some((issuer) => issuer === iss))
      throw new TokenRejection(
        `the token's issuer ("iss") is ${quote(iss)}, which is not in SLUICE_JWT_ISSUER`,
      )
    if (![audience].flat().some((one) => this.#audiences.includes(one)))
      throw new TokenRejection(
        `the token's audience ("${audienceClaim}") is ${quote(audience)}, which does not match SLUICE_JWT_AUDIENCE`,
      )
    return {
      name: `token of ${quote(sub)}`,
      subject: JSON.stringify([iss, sub]),
      grants: new Grants(scopesOf(claims, this.#rules)),
      expiresAt: exp! * 1000 + clockToleranceMs,
      isSignerTrusted: () => this.#keys.trusts(key),
    }
  }
}

/**
 * Returns the keys that fit the key id and algorithm in a token's header.
 * @throws TokenRejection if there is none
 */
function candidatesFor(
  token: string,
  keys: readonly TokenKey[],
  ignored: readonly IgnoredKey[],
): readonly TokenKey[] {
  const { kid, alg } = headerOf(token)
  const named = keys.filter(({ id }) => id === undefined || kid === undefined || id === kid)
  if (named.length === 0) {
    const unusable = ignored.find(({ id }) => id === kid)
    const match = unusable === undefined ? 'no known key' : `an unusable key: ${unusable.reason}`
    throw new UnknownSigner(`the token's key id ("kid") is ${quote(kid)}, which matches ${match}`)
  }
  const candidates = named.filter(({ algorithms }) => algorithms.includes(alg))
  if (candidates.length > 0) return candidates
  throw new UnknownSigner(
    `the token's algorithm ("alg") is ${quote(alg)}, but the key is for ${named[0]!.algorithms.join(', ')}`,
  )
}

/** Returns the key id and algorithm of a token. No signature covers them yet, so their types are checked. */
function headerOf(token: string): { readonly kid: string | undefined; readonly alg: string } {
  try {
    const { kid, alg } = decodeProtectedHeader(token)
    if (typeof alg === 'string') return { kid: typeof kid === 'string' ? kid : undefined, alg }
  } catch {
    // The credential is not a JWT.
  }
  throw new TokenRejection('the access key or token is invalid, or has been revoked')
}

function reasonOf(error: errors.JOSEError, now: number): string {
  const secondsTo = (time = 0): number => Math.round(Math.abs(time - now / 1000))
  if (error instanceof errors.JWTExpired) return `the token expired ${secondsTo(error.payload.exp)} s ago`
  if (!(error instanceof errors.JWTClaimValidationFailed)) return 'the token is not a well-formed signed JWT'
  if (error.claim === 'nbf' && error.reason === 'check_failed')
    return `the token is not valid for another ${secondsTo(error.payload.nbf)} s ("nbf"); check the clocks, or raise SLUICE_JWT_CLOCK_TOLERANCE_MS`
  return `the token's "${error.claim}" claim is missing or is not a number`
}
