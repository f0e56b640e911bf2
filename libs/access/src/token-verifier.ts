import { Grants } from '@sluice/contracts'
import { errors, jwtVerify } from 'jose'
import type { Caller } from './caller.js'
import { parseTokenKeys, type TokenKeys } from './token-keys.js'

const NAME_CHARACTERS_MAX = 100

/** Verifies JSON Web Tokens (RFC 7519) that an external issuer created for this cluster. */
export class TokenVerifier {
  readonly #keys: readonly TokenKeys[]
  readonly #audience: string

  /**
   * @param keyFile the content of a file with a secret, a public key or a JWKS
   * @throws KeyFileError when the file contains no usable secret or key
   */
  constructor(keyFile: string | Buffer, audience: string) {
    this.#keys = parseTokenKeys(Buffer.from(keyFile))
    this.#audience = audience
  }

  /** Returns the caller that a token identifies, or `undefined` if the token is invalid or has expired. */
  async callerOf(token: string, now: number): Promise<Caller | undefined> {
    for (const keys of this.#keys) {
      const caller = await this.#verify(token, keys, now)
      if (caller !== undefined) return caller
    }
    return undefined
  }

  async #verify(token: string, keys: TokenKeys, now: number): Promise<Caller | undefined> {
    try {
      const { payload } = await jwtVerify(token, keys.getKey, {
        algorithms: keys.algorithms,
        audience: this.#audience,
        requiredClaims: ['exp'],
        currentDate: new Date(now),
      })
      const { sub = '', scope, exp } = payload
      const scopes = typeof scope === 'string' ? scope.split(' ') : []
      const name = `token of ${JSON.stringify(sub.slice(0, NAME_CHARACTERS_MAX))}`
      return { name, grants: new Grants(scopes), expiresAt: exp! * 1000 }
    } catch (error) {
      if (error instanceof errors.JOSEError) return undefined
      throw error
    }
  }
}
