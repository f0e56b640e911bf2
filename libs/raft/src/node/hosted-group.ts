import { BUILD_VERSION, toError, unreachable } from '@sluice/foundation'
import { membersOf } from '../core/configuration.js'
import type { NodeId, RaftGroupId } from '../core/types.js'
import type { GroupState } from '../host/state-machine.js'
import { CommandFailedError } from './errors.js'
import { isConnectedToQuorum, statusOf } from './group-status.js'
import type { NodeAddress } from './node-address.js'
import { type GroupEnvironment, NodeGroup } from './node-group.js'
import type { NodeMachine } from './node-machine.js'
import type { NodeNames } from './node-names.js'
import { type NodeRequest, NodeRequestError, NodeRequestKind } from './node-request.js'
import type { NodeStatus } from './node-status.js'
import { ObserverService } from './observer-service.js'
import { OperatorService } from './operator-service.js'

export interface GroupOptions {
  readonly id: RaftGroupId
  /** The group's name, of at most 1024 bytes. */
  readonly name: string
  readonly machine: NodeMachine
  /** Enables a code version through a replicated command. */
  readonly setVersion: (version: number) => Promise<void>
  /** Returns the highest code version that this node supports, and the enabled one. */
  readonly versions: () => { readonly self: number; readonly enabled: number }
  readonly onStateChanged?: (state: GroupState, before: GroupState) => void
}

export interface HostedGroupEnvironment extends GroupEnvironment {
  readonly names: NodeNames
  readonly uuid: Uint8Array
  readonly firstMembers: readonly NodeAddress[]
  readonly isRecovering: boolean
  /**
   * Resolves once the node is listening and has completed any recovery from data loss. Rejects if that can never
   * happen.
   */
  readonly started: Promise<unknown>
  readonly uptimeMs: () => number
}

/** A Raft group on a node, with the services that handle requests from local callers, operators, observers and peers. */
export class HostedGroup {
  readonly node: NodeGroup
  readonly operators: OperatorService
  readonly #environment: HostedGroupEnvironment
  readonly #observers: ObserverService
  readonly #versions: GroupOptions['versions']
  readonly #ready: PromiseWithResolvers<undefined> = Promise.withResolvers<undefined>()
  #isReady = false
  #isClosed = false

  static async open(options: GroupOptions, environment: HostedGroupEnvironment): Promise<HostedGroup> {
    const late: { hosted?: HostedGroup } = {}
    const node = await NodeGroup.open(
      {
        id: options.id,
        uuid: environment.uuid,
        name: options.name,
        machine: options.machine,
        members: environment.firstMembers,
        contacts: environment.names.contacts,
        isRecovering: environment.isRecovering,
        onStateChanged: (state, before) => {
          late.hosted?.operators.stateChanged()
          options.onStateChanged?.(state, before)
        },
      },
      environment,
    )
    late.hosted = new HostedGroup(node, options, environment)
    return late.hosted
  }

  private constructor(node: NodeGroup, options: GroupOptions, environment: HostedGroupEnvironment) {
    const { transport, names, config, clock } = environment
    this.node = node
    this.#environment = environment
    this.#versions = options.versions
    this.operators = new OperatorService({
      group: node,
      transport,
      address: names.address,
      status: () => this.status(),
      setVersion: options.setVersion,
      dynamicMembership: config.dynamicMembership,
      waitLeader: config.commandsWaitLeader,
      timeoutMs: config.quorumTimeoutMs,
    })
    this.#observers = new ObserverService({
      group: node,
      transport,
      clock,
      self: names.id,
      isObserver: names.address === undefined,
      contacts: names.contacts.map(({ id }) => id),
      goneMs: config.connectionTimeoutMs,
    })
    // Avoid an unhandled rejection if no caller waits for readiness.
    this.#ready.promise.catch(() => undefined)
  }

  /**
   * True once this node has applied all log entries that were committed when it started, and has completed any recovery
   * from data loss.
   */
  get isReady(): boolean {
    return this.#isReady
  }

  /**
   * Resolves once this node has caught up with the group after its start (see `isReady`). Rejects if the group is
   * closed first.
   */
  get ready(): Promise<undefined> {
    return this.#ready.promise
  }

  /** True if this node's copy of the group's membership lists this node as a member. */
  get knowsItself(): boolean {
    return membersOf(this.node.group.configuration).includes(this.#environment.names.id)
  }

  get hasQuorum(): boolean {
    return isConnectedToQuorum(this.node, this.#statusContext())
  }

  status(): NodeStatus {
    return statusOf(this.node, this.#statusContext())
  }

  /** Starts catching up with the group in the background, after which `ready` resolves. Called when the node starts. */
  start(): void {
    void this.#becomeReady()
  }

  tick(): void {
    if (this.#isClosed) return
    this.node.tick()
    this.#observers.tick()
  }

  /**
   * Handles another node's request to this group: forwarded commands, an admin request, or a request to be added as a
   * non-voting observer.
   */
  answer(from: NodeId, request: NodeRequest): Promise<Uint8Array> {
    switch (request.kind) {
      case NodeRequestKind.COMMANDS:
        return Promise.resolve(this.node.receiveForwarded(request.body))
      case NodeRequestKind.ADMIN:
        return this.operators.respondToPeer(request.body)
      case NodeRequestKind.OBSERVE:
        return this.#observers.respond(from)
      case NodeRequestKind.BOOTSTRAP:
        return Promise.reject(
          new NodeRequestError('a bootstrap request must be sent to the node, not to a Raft group'),
        )
      default:
        return unreachable(request.kind)
    }
  }

  /** If this node is the leader, transfers leadership to the most up-to-date active voter before shutdown. */
  async handOver(): Promise<void> {
    const { group } = this.node
    const { names, config } = this.#environment
    if (this.#isClosed || !group.isLeader) return
    const next = group.configuration.voters
      .filter((id) => id !== names.id && group.progress(id)?.recentActive === true)
      .sort((a, b) => (group.progress(b)?.match ?? 0) - (group.progress(a)?.match ?? 0))[0]
    if (next === undefined || !group.transferLeadership(next)) return
    await this.operators.followed(next, config.electionMinMs)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.operators.close()
    this.#ready.reject(new CommandFailedError('DESTROYED', 'no'))
    await this.node.close()
  }

  async #becomeReady(): Promise<void> {
    while (!this.#isReady && !this.#isClosed)
      try {
        await this.node.barrier()
        await this.#environment.started
        this.#isReady = true
        this.#ready.resolve(undefined)
      } catch (error) {
        if (error instanceof CommandFailedError) continue
        this.#ready.reject(toError(error))
        return
      }
  }

  #statusContext(): Parameters<typeof statusOf>[1] {
    const { names, transport, uptimeMs } = this.#environment
    const { self, enabled } = this.#versions()
    return {
      version: BUILD_VERSION,
      revision: '',
      self: { id: names.id, name: names.name },
      transport,
      isReady: this.#isReady,
      uptimeMs: uptimeMs(),
      selfCodeVersion: self,
      enabledCodeVersion: enabled,
    }
  }
}
