import { errorBody, type NodeInfoResponse, type NodeJoinCall, RPC, RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import {
  type Admission,
  BUILD_VERSION,
  type ByteParts,
  messageOf,
  noteActivity,
  systemClock,
} from '@sluice/foundation'
import { type NodeId, RaftDecodeError, type RaftHost } from '@sluice/raft'
import { type RpcCaller, type RpcIdentity, type RpcPeer, RpcServer } from '@sluice/rpc'
import { type ClockSync, strangerLog, type Tracing } from '@sluice/service'
import type { Logger } from 'pino'
import { type BrokerAddress, toBrokerAddress } from '../broker-address.js'
import { brokerIdOf, type BrokerPeers, mayReplicateWith, nodeName } from '../broker-peers.js'
import type { BrokerConfig } from '../config.js'
import type { Health } from '../health/open-health.js'
import type { IdentityFile } from '../joining/identity-file.js'
import type { LevelHold } from '../joining/level-hold.js'
import { outdatedManager } from '../metadata/manager-versions.js'
import { abandonedError, type BrokerCalls } from './broker-calls.js'
import { applicantOf } from './call-admission.js'
import type { CallTimes } from './call-times.js'
import { loggedCall } from './logged-call.js'
import { TracedCommits } from './traced-commits.js'

/** The components that exist once the broker has joined a cluster. */
interface Member {
  readonly calls: BrokerCalls
  readonly host: RaftHost
  readonly hold: Pick<LevelHold, 'reason'>
  readonly peers: Pick<BrokerPeers, 'learn' | 'connected'>
  readonly health: Pick<Health, 'vitals'>
  fenceAgainst(brokerId: number): string | undefined
}

interface RpcParts {
  readonly config: Pick<BrokerConfig, 'credentials'>
  readonly identity: IdentityFile
  readonly membership: {
    readonly member: Member | undefined
    readonly info: NodeInfoResponse
    join(call: NodeJoinCall): Promise<void>
  }
  readonly time: Pick<ClockSync, 'report'>
  readonly callTimes: CallTimes
  readonly admission: Admission
  readonly tracing: Tracing | undefined
  readonly logger: Logger
}

/** The caller attaches the server to the HTTP server, and closes it. */
export function createRpcServer(parts: RpcParts): RpcServer {
  const { logger } = parts
  const endpoint = new RpcEndpoint(parts)
  return new RpcServer({
    identity: () => endpoint.identity,
    handlers: {
      request: (method, payload, peer, caller) => endpoint.respond(method, payload, peer, caller),
      message: (method, payload, peer) => endpoint.receive(method, payload, peer),
      receiving: (method, peer) => endpoint.receiving(method, peer),
    },
    abandonedError: abandonedError(),
    admit: (peer) => endpoint.admit(peer),
    encodeError: (error) => ({ ...errorBody(endpoint.toFailure(error), 'broker') }),
    onError: (err, peer) => logger.debug({ err, peer: peer.nodeId }, 'an RPC connection failed'),
    onUntrusted: strangerLog(logger),
  })
}

/**
 * Handles the RPC methods that work before the broker has joined a cluster, and authorises, admits, times and traces
 * all other RPC requests.
 */
class RpcEndpoint {
  readonly #parts: RpcParts
  readonly #tracedCommits: TracedCommits | undefined
  /** An address that is announced before this broker has started waits here for the next Raft frame. */
  readonly #announced = new WeakMap<RpcPeer, BrokerAddress>()

  constructor(parts: RpcParts) {
    this.#parts = parts
    this.#tracedCommits = parts.tracing === undefined ? undefined : new TracedCommits(parts.tracing)
  }

  get identity(): RpcIdentity {
    const { clusterId, brokerId, nodeUuid } = this.#parts.identity.current
    const nodeId = brokerId === 0 ? `waiting-${nodeUuid}` : nodeName(brokerId)
    return { clusterId, nodeId, role: 'broker', credentials: this.#parts.config.credentials }
  }

  async respond(method: number, payload: Uint8Array, peer: RpcPeer, caller: RpcCaller): Promise<ByteParts> {
    const { identity, membership, time, callTimes, admission } = this.#parts
    if (method === RpcMethod.NODE_INFO) return RPC.NODE_INFO.response.encode(membership.info)
    if (method === RpcMethod.CLOCK) return RPC.CLOCK.response.encode(time.report)
    if (method === RpcMethod.NODE_JOIN) {
      await membership.join(RPC.NODE_JOIN.request.decode(payload))
      return RPC.NODE_JOIN.response.encode()
    }
    if (peer.role === 'admin')
      throw new BrokerError('INVALID_REQUEST', 'only cluster members may call this RPC method', {
        outcome: 'no',
      })
    const { member } = membership
    if (member === undefined)
      throw new BrokerError('NOT_LEADER', 'this broker is not part of a cluster yet', { outcome: 'no' })
    // The manager may have connected just before the feature level was raised.
    const outdated = outdatedManager(peer, identity.savedLevel)
    if (outdated !== undefined) throw new BrokerError('UNSUPPORTED_VERSION', outdated, { outcome: 'no' })
    const held = peer.role === 'manager' ? member.hold.reason : undefined
    if (held !== undefined) throw new BrokerError('NOT_LEADER', held, { outcome: 'no' })
    if (method === RpcMethod.VITALS) return RPC.VITALS.response.encode(member.health.vitals())
    if (method === RpcMethod.CONNECTED_PEERS)
      return RPC.CONNECTED_PEERS.response.encode({ peers: member.peers.connected })
    if (method === RpcMethod.TRACED_BATCH) {
      this.#tracedCommits?.announced(payload)
      return RPC.TRACED_BATCH.response.encode()
    }
    const startedMs = systemClock.monotonic()
    try {
      const applicant = applicantOf(method, payload, peer, caller)
      const response = await (applicant === undefined
        ? this.#call(member, method, payload, caller)
        : admission.run(applicant, () => this.#call(member, method, payload, caller)))
      callTimes.succeeded(method, startedMs)
      return response
    } catch (error) {
      callTimes.failed(method, startedMs)
      throw this.toFailure(error, loggedCall(method, payload))
    }
  }

  #call({ calls }: Member, method: number, payload: Uint8Array, caller: RpcCaller): Promise<ByteParts> {
    return this.#tracedCommits === undefined
      ? calls.respond(method, payload, caller)
      : this.#tracedCommits.during(method, payload, () => calls.respond(method, payload, caller))
  }

  /** Handles the one-way messages of other brokers, and drops unknown ones. */
  receive(method: number, payload: Uint8Array, peer: RpcPeer): void {
    const { member } = this.#parts.membership
    const from = brokerIdOf(peer.nodeId)
    if (peer.role !== 'broker' || from === undefined) return
    if (method === RpcMethod.PEER_ADDRESS)
      this.#announced.set(peer, toBrokerAddress({ ...RPC.PEER_ADDRESS.request.decode(payload), id: from }))
    if (member === undefined || member.fenceAgainst(from) !== undefined) return
    const address = this.#announced.get(peer)
    if (address !== undefined) {
      this.#announced.delete(peer)
      member.peers.learn(address)
    }
    if (method !== RpcMethod.RAFT) return
    noteActivity('Raft')
    try {
      member.host.receive(from as NodeId, payload)
    } catch (err) {
      if (!(err instanceof RaftDecodeError)) throw err
      this.#parts.logger.warn({ err, peer: peer.nodeId }, 'could not decode a Raft frame from another broker')
    }
  }

  receiving(method: number, peer: RpcPeer): void {
    const from = method === RpcMethod.RAFT && peer.role === 'broker' ? brokerIdOf(peer.nodeId) : undefined
    if (from !== undefined) this.#parts.membership.member?.host.receiving(from as NodeId)
  }

  /** Rejects an outdated process, and a broker that a forced recovery has fenced, so that its stale data cannot return. */
  admit(peer: RpcPeer): { readonly code: string; readonly message: string } | undefined {
    const outdated = outdatedBroker(peer) ?? outdatedManager(peer, this.#parts.identity.savedLevel)
    if (outdated !== undefined) return { code: 'UNSUPPORTED_VERSION', message: outdated }
    const id = brokerIdOf(peer.nodeId)
    const message = id === undefined ? undefined : this.#parts.membership.member?.fenceAgainst(id)
    return message === undefined ? undefined : { code: 'BROKER_FENCED', message }
  }

  /** Logs an unexpected error with the fields of `call`, and converts it to INTERNAL. */
  toFailure(error: unknown, call: Readonly<Record<string, unknown>> = {}): BrokerError {
    if (error instanceof BrokerError) return error
    this.#parts.logger.error({ err: error, ...call }, 'an RPC request failed with an internal error')
    return new BrokerError('INTERNAL', `internal error in a broker: ${messageOf(error)}`, {
      outcome: 'unknown',
      cause: error,
    })
  }
}

function outdatedBroker({ role, nodeId, build }: RpcPeer): string | undefined {
  if (role !== 'broker' || mayReplicateWith(build)) return undefined
  return `${nodeId} runs version ${build}, which cannot be in one cluster with version ${BUILD_VERSION}: upgrade it`
}
