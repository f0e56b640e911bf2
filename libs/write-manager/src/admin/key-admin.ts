import { type AccessControl, hashOfKey, newKey } from '@sluice/access'
import type { ClusterClient } from '@sluice/broker-client'
import type { CreateAccessKeyRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { AccessKey } from '@sluice/metadata'
import { METADATA_TIMEOUT_MS } from '../produce/metadata-timeout.js'

export class KeyAdministration {
  readonly #metadata: Pick<ClusterClient['metadata'], 'state' | 'refresh' | 'propose'>
  readonly #access: Pick<AccessControl, 'isOn' | 'isOnBySettings'>
  readonly #clock: Clock

  constructor(parts: {
    readonly metadata: Pick<ClusterClient['metadata'], 'state' | 'refresh' | 'propose'>
    readonly access: Pick<AccessControl, 'isOn' | 'isOnBySettings'>
    readonly clock: Clock
  }) {
    this.#metadata = parts.metadata
    this.#access = parts.access
    this.#clock = parts.clock
  }

  /**
   * Creates an access key. Only its hash is stored, so the caller is the only one who ever sees the key.
   * @throws BrokerError ACCESS_CONTROL_OFF
   */
  async create(
    { scopes, name, expiresAt, limit }: CreateAccessKeyRequest,
    by: string,
  ): Promise<{ readonly key: string; readonly stored: AccessKey }> {
    if (!this.#access.isOn)
      throw new BrokerError(
        'ACCESS_CONTROL_OFF',
        'access control is off, and creating the first key would lock out every client without one: start the write and read managers with SLUICE_ADMIN_KEY, or a local cluster with `sluice start --access-control`, and retry with that key',
        { outcome: 'no' },
      )
    const at = this.#clock.now()
    if (expiresAt !== undefined && expiresAt <= at)
      throw new BrokerError('INVALID_REQUEST', 'expires_at must be in the future', { field: 'expires_at' })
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
      { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
    )
    return { key, stored: { ...stored, createdAt: at } }
  }

  /** Returns all access keys, oldest first. */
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
      { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
    )
  }
}
