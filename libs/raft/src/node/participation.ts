import { type Clock, SerialQueue, toError } from '@sluice/foundation'
import type { NodeId } from '../core/types.js'
import type { Rollback } from '../host/rollback-watch.js'
import type { BootstrapDecision } from './bootstrap.js'
import { BootstrapTask } from './bootstrap-task.js'
import type { HostedGroup } from './hosted-group.js'
import { MissingMembers } from './missing-members.js'
import type { NodeEvent } from './node-event.js'
import type { NodeIdentity } from './node-identity.js'
import type { NodeNames } from './node-names.js'
import type { NodeStorage } from './node-storage.js'
import type { NodeTransport } from './node-transport.js'

interface ParticipationParts {
  readonly storage: NodeStorage
  readonly names: NodeNames
  readonly transport: NodeTransport
  readonly clock: Clock
  readonly groups: () => readonly HostedGroup[]
  readonly reportAfterMs: number
  /** Called when the node may start sending and receiving Raft messages. */
  readonly takePart: () => void
  readonly onEvent: (event: NodeEvent) => void
  readonly failed: (error: Error) => void
}

/**
 * Brings a node without data into its groups, either by bootstrapping new groups or by recovering from the other
 * members. Every step is durable before the node acts on it. See `docs/lost-data.md`.
 */
export class Participation {
  readonly #parts: ParticipationParts
  readonly #bootstrap: BootstrapTask
  readonly #missing: MissingMembers
  readonly #whole: PromiseWithResolvers<undefined> = Promise.withResolvers<undefined>()
  readonly #saves = new SerialQueue()
  #identity: NodeIdentity

  constructor(parts: ParticipationParts) {
    const { storage, names, transport, clock, reportAfterMs, onEvent, failed } = parts
    this.#parts = parts
    this.#identity = storage.identity
    if (!this.mayHaveLost) this.#whole.resolve(undefined)
    this.#bootstrap = new BootstrapTask({
      identity: () => this.#identity,
      transport,
      contacts: names.contacts,
      decided: (decision) => void this.#begin(decision),
      failed,
    })
    this.#missing = new MissingMembers({ missing: () => this.waitsFor, clock, reportAfterMs, onEvent })
  }

  /** Resolves once this node is a full member of all its groups. */
  get whole(): Promise<undefined> {
    return this.#whole.promise
  }

  /**
   * True until a node without data has bootstrapped or recovered. Always false for an observer, which never votes and
   * has a new name at each start.
   */
  get mayHaveLost(): boolean {
    return this.#parts.names.address !== undefined && this.#identity.participation !== 'member'
  }

  get waitsFor(): readonly string[] {
    if (!this.mayHaveLost) return []
    if (this.#identity.participation === 'blank') return this.#bootstrap.missing
    const missing = this.#parts.groups().flatMap(({ node }) => {
      const members = node.membership.members()
      return node.group.unanswered.map((id) => members.get(id)?.text ?? `node ${id}`)
    })
    return [...new Set(missing)].sort()
  }

  get missingReason(): string | undefined {
    return this.#missing.reason
  }

  /** A node without data first finds out whether its groups are new. */
  start(): void {
    if (!this.mayHaveLost || this.#identity.participation === 'recovering') this.#parts.takePart()
  }

  tick(): void {
    if (this.mayHaveLost) this.#bootstrap.tick()
    this.#missing.tick()
  }

  /**
   * Responds to a bootstrap request.
   * @throws NodeRequestError
   */
  respond(from: NodeId, body: Uint8Array): Uint8Array {
    return this.#bootstrap.respond(from, body)
  }

  /** Durably marks the node as a full member once all its groups have recovered from data loss. */
  async groupRecovered(): Promise<void> {
    if (!this.#isAnyRecovering) await this.#note({ participation: 'member' })
  }

  /** Durably records a rollback, so that the recovery continues after a restart. */
  async rolledBack({ evidence, epoch }: Rollback): Promise<void> {
    this.#parts.onEvent({ kind: 'rolled-back', evidence })
    const participation = this.#isAnyRecovering ? 'recovering' : 'member'
    await this.#note({ participation, bootEpoch: epoch })
  }

  get #isAnyRecovering(): boolean {
    return this.#parts.groups().some(({ node }) => node.group.isRecovering)
  }

  async #begin(decision: BootstrapDecision): Promise<void> {
    const isNew = decision.kind === 'begins'
    const isNoted = await this.#note(
      isNew ? { participation: 'member', bootstrap: decision.blank } : { participation: 'recovering' },
    )
    if (!isNoted) return
    if (isNew) for (const { node } of this.#parts.groups()) node.group.beginAnew()
    this.#parts.takePart()
  }

  /** Changes are saved in call order. */
  #note(change: Partial<NodeIdentity>): Promise<boolean> {
    return this.#saves.run(() => this.#save(change))
  }

  async #save(change: Partial<NodeIdentity>): Promise<boolean> {
    try {
      const identity = { ...this.#identity, ...change }
      await this.#parts.storage.saveIdentity(identity)
      this.#identity = identity
      if (!this.mayHaveLost) this.#whole.resolve(undefined)
      return true
    } catch (error) {
      this.#parts.failed(toError(error))
      return false
    }
  }
}
