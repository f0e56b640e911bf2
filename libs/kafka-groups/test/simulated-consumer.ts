import { ErrorCode } from '@sluice/kafka-protocol'
import type { JoinRequest, JoinResult, MemberClaim, SyncRequest, SyncResult } from '../src/index.js'

export const PARTITIONS = [0, 1, 2, 3, 4, 5, 6]

export interface Assignment {
  /** Identifies the computation from which the assignment came. */
  readonly author: string
  readonly partitions: readonly number[]
}

/** The requests of a consumer. The network may delay each response, or replace it with NOT_COORDINATOR. */
export interface Network {
  join(request: JoinRequest, respond: (result: JoinResult) => void): void
  sync(request: SyncRequest, respond: (result: SyncResult) => void): void
  heartbeat(claim: MemberClaim, respond: (errorCode: number) => void): void
  commit(claim: MemberClaim, partitions: readonly number[], respond: (errorCode: number) => void): void
}

interface Options {
  readonly instanceId: string | null
  /** A cooperative consumer keeps its partitions during a rebalance, and gives up only those that move (KIP-429). */
  readonly isCooperative: boolean
}

/** A consumer that behaves as the Java client does, with one request in flight. */
export class SimulatedConsumer {
  readonly options: Options
  owned: readonly number[] = []
  /** True once a successor with the same instance id has fenced this consumer, which ends it. */
  isFenced = false
  readonly #network: Network
  #memberId = ''
  #generation = -1
  #mustJoin = true
  #isWaiting = false

  constructor(network: Network, options: Options) {
    this.#network = network
    this.options = options
  }

  get claim(): MemberClaim {
    return { memberId: this.#memberId, instanceId: this.options.instanceId, generation: this.#generation }
  }

  get isSettled(): boolean {
    return !this.#mustJoin && !this.isFenced
  }

  step(wantsCommit: boolean): void {
    if (this.#isWaiting || this.isFenced) return
    this.#isWaiting = true
    if (this.#mustJoin) this.#join()
    else if (wantsCommit && this.owned.length > 0)
      this.#network.commit(this.claim, this.owned, (errorCode) => this.#handle(errorCode))
    else this.#network.heartbeat(this.claim, (errorCode) => this.#handle(errorCode))
  }

  #join(): void {
    if (!this.options.isCooperative) this.owned = []
    const member = {
      memberId: this.#memberId,
      instanceId: this.options.instanceId,
      clientId: 'simulated',
      clientHost: '127.0.0.1',
      sessionTimeoutMs: 3000,
      rebalanceTimeoutMs: 2000,
      topics: ['orders'],
      protocols: [{ name: 'spread', metadata: JSON.stringify(this.owned) }],
    }
    this.#network.join({ member, protocolType: 'consumer', canRetryWithId: true }, (result) => {
      if (result.errorCode === ErrorCode.MEMBER_ID_REQUIRED) this.#memberId = result.memberId
      if (result.errorCode === ErrorCode.NONE) this.#sync(result)
      else this.#handle(result.errorCode)
    })
  }

  #sync(joined: JoinResult): void {
    this.#memberId = joined.memberId
    this.#generation = joined.generation
    const request = {
      ...this.claim,
      protocolType: 'consumer',
      protocol: 'spread',
      assignments: assign(joined),
    }
    this.#network.sync(request, ({ errorCode, assignment }) => {
      if (errorCode === ErrorCode.NONE) {
        const { partitions } = JSON.parse(assignment) as Assignment
        this.#mustJoin = this.owned.some((partition) => !partitions.includes(partition))
        this.owned = partitions
      }
      this.#handle(errorCode)
    })
  }

  #handle(errorCode: number): void {
    this.#isWaiting = false
    if (errorCode === ErrorCode.NONE || errorCode === ErrorCode.NOT_COORDINATOR) return
    this.#mustJoin = true
    if (errorCode === ErrorCode.REBALANCE_IN_PROGRESS) return
    this.owned = []
    if (errorCode === ErrorCode.UNKNOWN_MEMBER_ID) this.#memberId = ''
    if (errorCode === ErrorCode.FENCED_INSTANCE_ID) this.isFenced = true
  }
}

/** Spreads the partitions over the members, but withholds a partition that another member still owns. */
function assign({ members, memberId: leader }: JoinResult): Map<string, string> {
  const sorted = members.toSorted((a, b) => a.memberId.localeCompare(b.memberId))
  const owned = sorted.map(({ metadata }) => JSON.parse(metadata) as number[])
  const author = JSON.stringify([leader, sorted])
  return new Map(
    sorted.map(({ memberId }, i) => {
      const partitions = PARTITIONS.filter(
        (partition) =>
          partition % sorted.length === i && owned.every((other, k) => k === i || !other.includes(partition)),
      )
      return [memberId, JSON.stringify({ author, partitions } satisfies Assignment)]
    }),
  )
}
