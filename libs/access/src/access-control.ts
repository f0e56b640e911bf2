import { type Need, TOPIC_SPELLINGS_ALL } from '@sluice/contracts'
import { BrokerError, toTopicName } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import type { AccessSettings } from './access-settings.js'
import { type Admission, RequestLimits } from './request-limits.js'
import { type Caller, callerWith, OPERATOR } from './caller.js'
import { hashOfKey, idOfKey, isSameHash, secretOf } from './key-text.js'
import type { WarningLog } from './signing-keys.js'

export interface AccessControlParts {
  readonly settings: AccessSettings
  readonly metadata: {
    readonly state: Pick<MetadataState, 'accessKey' | 'clusterId' | 'hasAccessKeys'>
    refresh(): Promise<void>
  }
  readonly clock: Clock
  /** Receives a warning whenever the keys that verify tokens cannot be loaded. */
  readonly logger?: WarningLog
}

const KNOWN_MAX = 10_000
/** These requests may overdraw a rate limit, so that the long polls of a key's idle workers cannot crowd them out. */
const SETTLING: ReadonlySet<string | undefined> = new Set([
  '/consumer/ack',
  '/consumer/nack',
  '/consumer/release',
  '/consumer/extend',
])

/**
 * Authenticates and authorises requests. Access control is on if this process has an admin key or accepts tokens, or if
 * the metadata has any access key. Otherwise every request is allowed.
 */
export class AccessControl {
  readonly #parts: AccessControlParts
  /** Only headers with a valid key are cached. */
  readonly #known = new Map<string, Caller>()
  readonly limits: RequestLimits

  constructor(parts: AccessControlParts) {
    this.#parts = parts
    if (parts.logger !== undefined) parts.settings.tokens?.start(parts.logger)
    this.limits = new RequestLimits(parts.clock)
  }

  get isOn(): boolean {
    return this.isOnBySettings || this.#parts.metadata.state.hasAccessKeys
  }

  /**
   * Whether requests need an access key, or `undefined` if that is unknown until this process receives the cluster
   * metadata.
   */
  get requiresKey(): boolean | undefined {
    if (this.isOn) return true
    return this.#parts.metadata.state.clusterId === '' ? undefined : false
  }

  /** True if an admin key or tokens are configured, so that access control stays on without any key in the metadata. */
  get isOnBySettings(): boolean {
    const { adminKeyHash, tokens } = this.#parts.settings
    return adminKeyHash !== undefined || tokens !== undefined
  }

  /**
   * Authenticates a request. Returns `undefined` without access control, and returns synchronously for a cached key.
   * @throws BrokerError UNAUTHENTICATED; NOT_READY if the keys that verify tokens are unavailable
   */
  identify(authorization: string | undefined): Caller | undefined | Promise<Caller | undefined> {
    if (this.requiresKey === false) return undefined
    const known = authorization === undefined ? undefined : this.#known.get(authorization)
    if (known !== undefined && this.isValid(known)) return known
    return this.#identify(authorization)
  }

  /** @throws BrokerError NOT_READY if no token can be verified, because the identity provider is unavailable */
  async checkTokenKeys(): Promise<void> {
    await this.#parts.settings.tokens?.checkKeys()
  }

  /** Returns false once the caller's key has expired or has been revoked. */
  isValid({ key, expiresAt = Infinity, isSignerTrusted }: Caller): boolean {
    const { metadata, clock } = this.#parts
    if (expiresAt <= clock.now() || isSignerTrusted?.() === false) return false
    // Hashes are compared because restoring a snapshot replaces the key objects.
    return key === undefined || metadata.state.accessKey(key.id)?.hash === key.hash
  }

  /** Applies the key's rate limit. Call it once per request. Returns `undefined` if the key has no limit. */
  admit({ key }: Caller, path?: string): Admission | undefined {
    return key?.limit === undefined ? undefined : this.limits.admit(key, key.limit, SETTLING.has(path))
  }

  /**
   * Checks that the caller has one of the required scopes.
   * @param fields every part of the request that can name a topic
   * @throws BrokerError FORBIDDEN; INVALID_REQUEST if the scope depends on a topic and the request names none
   */
  check({ name, grants }: Caller, needs: readonly Need[], fields: readonly unknown[]): void {
    const topics = needs.some(isForTopic) ? topicsIn(fields) : []
    if (needs.length === 0 || needs.some((need) => grants.allow(need, topics))) return
    const isForAllTopics = topics.length === 0 && needs.includes('admin:*')
    // Throws the same error for a missing topic as without access control.
    if (topics.length === 0 && needs.some(isForTopic) && !isForAllTopics) toTopicName(undefined)
    const wanted = needs
      .filter((need) => !isForAllTopics || !isForTopic(need))
      .map((need) => need.replace('{topic}', topics.join(' and ')))
      .join(' or ')
    throw new BrokerError(
      'FORBIDDEN',
      `${name} does not allow this request, which needs the scope ${wanted}`,
      {
        outcome: 'no',
      },
    )
  }

  async #identify(authorization: string | undefined): Promise<Caller | undefined> {
    const { metadata } = this.#parts
    // Without the metadata, this process cannot tell whether any access key exists.
    if (metadata.state.clusterId === '') await metadata.refresh()
    if (!this.isOn) return undefined
    const secret = authorization === undefined ? undefined : secretOf(authorization)
    if (authorization === undefined || secret === undefined)
      throw unauthenticated(
        'this cluster requires an access key; send the header Authorization: Bearer sluice_…',
      )
    let caller = this.#callerOf(secret)
    if (caller === undefined && idOfKey(secret) !== undefined) {
      // The key may be newer than this process's copy of the metadata.
      await metadata.refresh()
      caller = this.#callerOf(secret)
    }
    let reason = 'the access key or token is invalid, or has been revoked'
    const { settings, clock } = this.#parts
    caller ??= await settings.tokens?.callerOf(secret, clock.now(), (rejection) => (reason = rejection))
    if (caller === undefined) throw unauthenticated(reason)
    if (!this.isValid(caller)) throw unauthenticated(`${caller.name} has expired`)
    if (this.#known.size >= KNOWN_MAX) this.#known.clear()
    this.#known.set(authorization, caller)
    return caller
  }

  #callerOf(secret: string): Caller | undefined {
    const { settings, metadata } = this.#parts
    const hash = hashOfKey(secret)
    const adminHashes = [settings.adminKeyHash, ...(settings.listedKeyHashes ?? [])]
    if (adminHashes.some((one) => one !== undefined && isSameHash(hash, one))) return OPERATOR
    const key = metadata.state.accessKey(idOfKey(secret) ?? '')
    return key !== undefined && isSameHash(hash, key.hash) ? callerWith(key) : undefined
  }
}

function unauthenticated(message: string): BrokerError {
  return new BrokerError('UNAUTHENTICATED', message, { outcome: 'no' })
}

export function isForTopic(need: Need): boolean {
  return need.endsWith('{topic}')
}

/**
 * Returns every topic that any part of the request names. The key must allow all of them, whichever one the handler
 * uses.
 */
function topicsIn(parts: readonly unknown[]): readonly string[] {
  const topics = new Set<string>()
  for (const part of parts)
    for (const field of TOPIC_SPELLINGS_ALL) {
      const value = (part as Readonly<Record<string, unknown>> | null | undefined)?.[field]
      if (typeof value === 'string') topics.add(value)
    }
  return [...topics]
}
