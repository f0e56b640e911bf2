import { type AccessControl, hashOfKey, newKey } from '@sluice/access'
import type { ClusterClient } from '@sluice/broker-client'
import type { CreateAccessKeyRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { AccessKey } from '@sluice/metadata'

/** The keys with which clients show what they may do. */
export class KeyAdministration {
  readonly #metadata: Pick<ClusterClient['metadata'], 'state' | 'refresh' | 'propose'>
  readonly #access: Pick<AccessControl, 'isOn' | 'isOnBySettings'>
  readonly #clock: Clock
  readonly #timeoutMs: number

  constructor(parts: {
    readonly metadata: Pick<ClusterClient['metadata'], 'state' | 'refresh' | 'propose'>
    readonly access: Pick<AccessControl, 'isOn' | 'isOnBySettings'>
    readonly clock: Clock
    readonly timeoutMs: number
  }) {
    this.#metadata = parts.metadata
    this.#access = parts.access
    this.#clock = parts.clock
    this.#timeoutMs = parts.timeoutMs
  }

  /**
   * Makes a key. Nobody but the caller ever gets to know it.
   * @throws BrokerError ACCESS_CONTROL_OFF
   */
  async create(
    { scopes, name, expiresAt, limit }: CreateAccessKeyRequest,
    by: string,
  ): Promise<{ readonly key: string; readonly stored: AccessKey }> {
    if (!this.#access.isOn)
      throw new BrokerError(
        'ACCESS_CONTROL_OFF',
        'access control is off, and a first key would lock everybody out who has none: start the write and read managers with SLUICE_ADMIN_KEY, or a local cluster with `sluice start --access-control`, and call again with that key',
        { outcome: 'no' },
      )
    const at = this.#clock.now()
    if (expiresAt !== undefined && expiresAt <= at)
      throw new BrokerError('INVALID_REQUEST', 'expires_at is over already', { field: 'expires_at' })
    const { id, key } = newKey()
    const stored = {
      id,
      hash: hashOfKey(key),
      scopes,
      ...(name === undefined ? {} : { name }),
      ...(expiresAt === undefined ? {} : { expiresAt }),
      ...(limit === undefined ? {} : { limit }),
    }
    await this.#metadata.propose(
      { kind: 'create-access-key', at, ...stored, by },
      { timeoutMs: this.#timeoutMs, repeatable: true },
    )
    return { key, stored: { ...stored, createdAt: at } }
  }

  /** In the order they were made. */
  async all(): Promise<readonly AccessKey[]> {
    await this.#metadata.refresh()
    return this.#metadata.state.accessKeys()
  }

  /** @throws BrokerError ACCESS_KEY_NOT_FOUND, LAST_ACCESS_KEY */
  async revoke(id: string, by: string): Promise<void> {
    await this.#metadata.refresh()
    if (this.#metadata.state.accessKey(id) === undefined)
      throw new BrokerError('ACCESS_KEY_NOT_FOUND', `there is no access key ${id}`, { field: 'key_id' })
    await this.#metadata.propose(
      { kind: 'revoke-access-key', at: this.#clock.now(), id, mayBeLast: this.#access.isOnBySettings, by },
      { timeoutMs: this.#timeoutMs, repeatable: true },
    )
  }
}
