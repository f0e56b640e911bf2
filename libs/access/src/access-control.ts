import { type Need, TOPIC_SPELLINGS_ALL } from '@sluice/contracts'
import { BrokerError, toTopicName } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import type { AccessSettings } from './access-settings.js'
import { type Admission, CallLimits } from './call-limits.js'
import { type Caller, callerWith, OPERATOR } from './caller.js'
import { hashOfKey, idOfKey, isSameHash, secretOf } from './key-text.js'

export interface AccessControlParts {
  readonly settings: AccessSettings
  readonly metadata: {
    readonly state: Pick<MetadataState, 'accessKey' | 'clusterId' | 'hasAccessKeys'>
    refresh(): Promise<void>
  }
  readonly clock: Clock
}

/** Headers whose keys were compared, and need not be again. */
const KNOWN_MAX = 10_000

/**
 * Decides who may do what. It is on when this process knows the operator's key, or takes tokens, or when there is any key in the metadata; else
 * everybody may do everything.
 */
export class AccessControl {
  readonly #parts: AccessControlParts
  /** By the header `Authorization`. Only headers with a valid key come in here. */
  readonly #known = new Map<string, Caller>()
  /** Of calls, by key. */
  readonly limits: CallLimits

  constructor(parts: AccessControlParts) {
    this.#parts = parts
    this.limits = new CallLimits(parts.clock)
  }

  get isOn(): boolean {
    return this.isOnBySettings || this.#parts.metadata.state.hasAccessKeys
  }

  /** As `isOn`, but `undefined` while this process has no metadata to tell by. */
  get requiresKey(): boolean | undefined {
    if (this.isOn) return true
    return this.#parts.metadata.state.clusterId === '' ? undefined : false
  }

  /** It stays on without any key in the metadata. */
  get isOnBySettings(): boolean {
    const { adminKeyHash, tokens } = this.#parts.settings
    return adminKeyHash !== undefined || tokens !== undefined
  }

  /**
   * Who calls; `undefined` without access control. At once for a key that was used before.
   * @throws BrokerError UNAUTHENTICATED
   */
  identify(authorization: string | undefined): Caller | undefined | Promise<Caller | undefined> {
    if (this.requiresKey === false) return undefined
    const known = authorization === undefined ? undefined : this.#known.get(authorization)
    if (known !== undefined && this.isValid(known)) return known
    return this.#identify(authorization)
  }

  /** False once the caller's key has expired, or was revoked. */
  isValid({ key, expiresAt = Infinity }: Caller): boolean {
    const { metadata, clock } = this.#parts
    if (expiresAt <= clock.now()) return false
    // Not the same object after a snapshot.
    return key === undefined || metadata.state.accessKey(key.id)?.hash === key.hash
  }

  /** To be asked once for every call. `undefined`: its key has no limit. */
  admit({ key }: Caller): Admission | undefined {
    return key?.limit === undefined ? undefined : this.limits.admit(key, key.limit)
  }

  /**
   * @param needs one of them is enough
   * @param fields of the call, from all places where it may have them
   * @throws BrokerError FORBIDDEN; INVALID_REQUEST when the call names no topic, and is for one
   */
  check({ name, grants }: Caller, needs: readonly Need[], fields: readonly unknown[]): void {
    const topics = needs.some(isForTopic) ? topicsIn(fields) : []
    if (needs.length === 0 || needs.some((need) => grants.allow(need, topics))) return
    // The same refusal as without access control.
    if (topics.length === 0 && needs.some(isForTopic)) toTopicName(undefined)
    const wanted = needs.map((need) => need.replace('{topic}', topics.join(' and '))).join(' or ')
    throw new BrokerError('FORBIDDEN', `${name} does not allow this call, which takes ${wanted}`, {
      outcome: 'no',
    })
  }

  async #identify(authorization: string | undefined): Promise<Caller | undefined> {
    const { metadata } = this.#parts
    // Nobody knows yet which keys there are, or whether there is any.
    if (metadata.state.clusterId === '') await metadata.refresh()
    if (!this.isOn) return undefined
    const secret = authorization === undefined ? undefined : secretOf(authorization)
    if (authorization === undefined || secret === undefined)
      throw unauthenticated(
        'this cluster has access control: send a key, as in Authorization: Bearer sluice_…',
      )
    let caller = this.#callerOf(secret)
    if (caller === undefined && idOfKey(secret) !== undefined) {
      // It may have been made a moment ago.
      await metadata.refresh()
      caller = this.#callerOf(secret)
    }
    caller ??= await this.#parts.settings.tokens?.callerOf(secret, this.#parts.clock.now())
    if (caller === undefined) throw unauthenticated('the key is not known here, or was revoked')
    if (!this.isValid(caller)) throw unauthenticated(`${caller.name} has expired`)
    if (this.#known.size >= KNOWN_MAX) this.#known.clear()
    this.#known.set(authorization, caller)
    return caller
  }

  #callerOf(secret: string): Caller | undefined {
    const { settings, metadata } = this.#parts
    const hash = hashOfKey(secret)
    if (settings.adminKeyHash !== undefined && isSameHash(hash, settings.adminKeyHash)) return OPERATOR
    const key = metadata.state.accessKey(idOfKey(secret) ?? '')
    return key !== undefined && isSameHash(hash, key.hash) ? callerWith(key) : undefined
  }
}

function unauthenticated(message: string): BrokerError {
  return new BrokerError('UNAUTHENTICATED', message, { outcome: 'no' })
}

/** True for a scope that depends on the topic that a request names. */
export function isForTopic(need: Need): boolean {
  return need.endsWith('{topic}')
}

/** Every topic that is named anywhere: whichever of them the call means, its key must be for it. */
function topicsIn(parts: readonly unknown[]): readonly string[] {
  const topics = new Set<string>()
  for (const part of parts)
    for (const field of TOPIC_SPELLINGS_ALL) {
      const value = (part as Readonly<Record<string, unknown>> | null | undefined)?.[field]
      if (typeof value === 'string') topics.add(value)
    }
  return [...topics]
}
