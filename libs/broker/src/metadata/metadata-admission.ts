import type { MetadataCommand, MetadataResult, MetadataState } from '@sluice/metadata'
import {
  type ClusterLimits,
  deadLetterRoom,
  type Growth,
  growthsOf,
  limitRejection,
  registrationRoom,
} from '../cluster-limits.js'

export interface Decision {
  readonly version: number
  readonly result: MetadataResult
}

interface MetadataLog {
  readonly state: () => MetadataState
  /** Resolves once the command is committed and applied. */
  readonly append: (command: MetadataCommand) => Promise<Decision>
}

/**
 * Enforces the cluster's limits on the metadata leader. A rejected command never reaches the log, so replicas with other
 * limits or of older versions cannot diverge, and metadata that already exceeds a limit stays valid.
 */
export class MetadataAdmission {
  readonly #limits: ClusterLimits
  readonly #log: MetadataLog
  /** What the commands in flight may add. */
  readonly #reserved = { partitions: 0, groups: 0, accessKeys: 0, registrations: 0 }
  /** Resolves when all current reservations have ended. */
  #settled: Promise<unknown> = Promise.resolve()
  /** Like `#settled`, for registrations, which may themselves wait for a reservation when they create a topic. */
  #registered: Promise<unknown> = Promise.resolve()

  constructor(limits: ClusterLimits, log: MetadataLog) {
    this.#limits = limits
    this.#log = log
  }

  propose(command: MetadataCommand): Promise<Decision> {
    if (command.kind === 'create-queue') {
      const state = this.#log.state()
      const count = command.topics.filter(({ topic }) => state.topic(topic) === undefined).length
      if (count > registrationRoom(state, this.#limits.registrations, false))
        return this.#reject('registrations')
    }
    if (command.kind !== 'register-producer' && command.kind !== 'register-consumer')
      return this.#admit(command)
    const room = registrationRoom(this.#log.state(), this.#limits.registrations, command.isEphemeral === true)
    if (room <= 0) return this.#reject('registrations')
    if (room <= this.#reserved.registrations) return this.#registered.then(() => this.propose(command))
    this.#reserved.registrations++
    const decision = this.#admit(command).finally(() => this.#reserved.registrations--)
    this.#registered = Promise.allSettled([this.#registered, decision]).then(() => undefined)
    return decision
  }

  #admit(command: MetadataCommand): Promise<Decision> {
    const state = this.#log.state()
    const growths = growthsOf(state, command)
    if (growths.length === 0) return this.#log.append(command)
    const excess = growths.find(([resource, count]) => {
      const max = this.#limits[resource]
      const extra = resource === 'partitions' ? deadLetterRoom(state, command, max) : 0
      return state.counts[resource] + this.#reserved[resource] + count > max + extra
    })
    if (excess === undefined) return this.#appendReserving(command, ...growths)
    const [resource] = excess
    // The commands in flight may add less than they reserved, or the very topic that this one needs.
    if (this.#reserved[resource] > 0) return this.#settled.then(() => this.#admit(command))
    const eviction = resource === 'accessKeys' ? evictionOf(state, command.at) : undefined
    if (eviction !== undefined) return this.#replaceKey(eviction, command)
    return this.#reject(resource)
  }

  #reject(resource: keyof ClusterLimits): Promise<Decision> {
    const state = this.#log.state()
    return Promise.resolve({
      version: state.version,
      result: limitRejection(state, resource, this.#limits[resource]),
    })
  }

  /** Adds the new key before it revokes the expired one, because a cluster without keys can be open to everyone. */
  async #replaceKey(eviction: MetadataCommand, creation: MetadataCommand): Promise<Decision> {
    const [created] = await Promise.all([
      this.#appendReserving(creation, ['accessKeys', 1]),
      this.#appendReserving(eviction, ['accessKeys', 1]),
    ])
    return created
  }

  #appendReserving(command: MetadataCommand, ...growths: readonly Growth[]): Promise<Decision> {
    for (const [resource, count] of growths) this.#reserved[resource] += count
    const decision = this.#log.append(command).finally(() => {
      for (const [resource, count] of growths) this.#reserved[resource] -= count
    })
    this.#settled = Promise.allSettled([this.#settled, decision]).then(() => undefined)
    return decision
  }
}

function evictionOf(state: MetadataState, at: number): MetadataCommand | undefined {
  const expired = state.accessKeys().find(({ expiresAt = Infinity }) => expiresAt <= at)
  return (
    expired && { kind: 'revoke-access-key', at, id: expired.id, mayBeLast: false, by: 'access key limit' }
  )
}
