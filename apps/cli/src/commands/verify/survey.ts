import { scheduleLogOf } from '@sluice/domain'
import { networkReason, systemClock } from '@sluice/foundation'
import { type Address, type Caller, request } from './broker-request.js'

export const METADATA = 'metadata'
export const ELECTION = { attemptsMax: 20, pollMs: 500 }
const ELECTION_MS = ELECTION.attemptsMax * ELECTION.pollMs

export interface LostState {
  readonly partition: string
  readonly topic: string
  readonly address: Address
  readonly brokerId: number
}

interface PartitionStatus {
  readonly name: string
  readonly role: string
  /** Absent for the metadata, and for a partition that the broker has not opened. */
  readonly group_id?: number
}

export interface BrokerStatus {
  readonly brokerId: number
  readonly partitions: readonly PartitionStatus[]
  readonly recovering?: readonly { readonly partition: string }[]
  readonly metadata?: { readonly role?: string }
  readonly lost_state?: readonly Pick<LostState, 'partition' | 'topic'>[]
  readonly verify_concurrency: number
  readonly damage?: readonly { readonly partition?: string; readonly reason: string }[]
  readonly different_partitions?: readonly string[]
}

interface Group {
  leader: Address | undefined
  /** The monotonic time since which no refresh has found a leader. */
  leaderlessSinceMs: number | undefined
  /** The first Raft group id that the name had. */
  id: number | undefined
}

/** What the brokers report about the selected partitions. All checks share it. */
export class Survey {
  readonly #caller: Caller
  readonly #addresses: readonly Address[]
  readonly #topic: string | undefined
  readonly #statuses = new Map<Address, BrokerStatus>()
  readonly #failures = new Map<Address, string>()
  readonly #groups = new Map<string, Group>()
  #names: readonly string[] = []
  #refreshedMs = -Infinity
  #refreshing: Promise<void> | undefined

  constructor(caller: Caller, addresses: readonly Address[], topic: string | undefined) {
    this.#caller = caller
    this.#addresses = addresses
    this.#topic = topic
  }

  get partitions(): readonly string[] {
    return this.#names
  }

  /** The latest status of each broker, even if it no longer responds. */
  get statuses(): readonly BrokerStatus[] {
    return this.#addresses.flatMap((address) => this.#statuses.get(address) ?? [])
  }

  get problems(): readonly string[] {
    return this.#addresses.flatMap((address) => this.#failures.get(address) ?? [])
  }

  get isUnreachable(): boolean {
    return this.#responding.length === 0
  }

  get lost(): readonly LostState[] {
    return this.#addresses.flatMap((address) => {
      const status = this.#statuses.get(address)
      return (
        status?.lost_state
          ?.filter(({ topic }) => topic === (this.#topic ?? topic))
          .map((one) => ({ ...one, address, brokerId: status.brokerId })) ?? []
      )
    })
  }

  /** Every check can load every broker, so the lowest limit applies. */
  get concurrency(): number {
    const limits = this.statuses.map((status) => status.verify_concurrency)
    return limits.length === 0 ? 1 : Math.min(...limits)
  }

  leaderOf(partition: string): Address | undefined {
    return this.#groups.get(partition)?.leader
  }

  /** False if a partition has lost its state, or has lacked a leader for longer than an election takes. */
  mayHaveLeaderSoon(partition: string): boolean {
    const sinceMs = this.#groups.get(partition)?.leaderlessSinceMs
    if (sinceMs === undefined) return true
    return (
      !this.lost.some((one) => one.partition === partition) && systemClock.monotonic() - sinceMs < ELECTION_MS
    )
  }

  /** True only if the metadata says so, because a damaged partition can be missing from every status too. */
  async wasDeleted(partition: string): Promise<boolean> {
    const id = this.#groups.get(partition)?.id
    if (id === undefined) return false
    const replies = await Promise.all(
      this.#responding.map((address) =>
        request(this.#caller, address, `/verify/removed/${id}`).catch(() =>
          this.refresh().then(() => undefined),
        ),
      ),
    )
    return replies.some((reply) => reply?.['is_removed'] === true)
  }

  /** Never rejects. After an interruption, it changes nothing. */
  refresh(): Promise<void> {
    return (this.#refreshing ??= Promise.all(this.#addresses.map((address) => this.#read(address))).then(
      () => {
        this.#refreshing = undefined
        this.#findLeaders()
      },
    ))
  }

  async refreshIfOld(): Promise<void> {
    if (systemClock.monotonic() - this.#refreshedMs >= ELECTION_MS) await this.refresh()
  }

  get #responding(): readonly Address[] {
    return this.#addresses.filter((address) => this.#statuses.has(address) && !this.#failures.has(address))
  }

  async #read(address: Address): Promise<void> {
    try {
      this.#statuses.set(
        address,
        (await request(this.#caller, address, '/status')) as unknown as BrokerStatus,
      )
      this.#failures.delete(address)
    } catch (error) {
      if (!this.#caller.signal.aborted)
        this.#failures.set(address, `The broker at ${address} does not respond: ${networkReason(error)}`)
    }
  }

  #findLeaders(): void {
    const names = new Set<string>()
    for (const group of this.#groups.values()) group.leader = undefined
    for (const address of this.#responding)
      for (const { name, role, group_id: id } of groupsOf(this.#statuses.get(address)!)) {
        if (!this.#isSelected(name)) continue
        const group = this.#groups.get(name) ?? { id, leader: undefined, leaderlessSinceMs: undefined }
        group.id ??= id
        if (role === 'leader') group.leader = address
        this.#groups.set(name, group)
        names.add(name)
      }
    this.#refreshedMs = systemClock.monotonic()
    for (const group of this.#groups.values())
      group.leaderlessSinceMs =
        group.leader === undefined ? (group.leaderlessSinceMs ?? this.#refreshedMs) : undefined
    this.#names = [...names]
  }

  #isSelected(partition: string): boolean {
    return this.#topic === undefined || [this.#topic, scheduleLogOf(this.#topic)].includes(topicOf(partition))
  }
}

export function topicOf(partition: string): string {
  return partition.slice(0, Math.max(partition.lastIndexOf('.'), 0))
}

/** Includes the replicas that are closed until they are copied, because a partition may have no other. */
function groupsOf({ partitions, recovering = [], metadata }: BrokerStatus): readonly PartitionStatus[] {
  return [
    ...partitions,
    ...recovering.map(({ partition }) => ({ name: partition, role: 'closed' })),
    { name: METADATA, role: metadata?.role ?? 'unknown' },
  ]
}
