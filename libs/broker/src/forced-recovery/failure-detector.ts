import type { Clock } from '@sluice/foundation'
import type { RaftGroup, RaftGroupId } from '@sluice/raft'

/** Measures, from this broker's view, how long each Raft group has been leaderless and each broker unreachable. */
export class FailureDetector {
  readonly #clock: Clock
  #leaderless = new Map<RaftGroupId, number>()
  #silent = new Map<number, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isClear(): boolean {
    return this.#leaderless.size + this.#silent.size === 0
  }

  get leaderlessIds(): readonly RaftGroupId[] {
    return [...this.#leaderless.keys()]
  }

  /** Call it periodically. A Raft group that is omitted counts as having a leader. */
  observe(view: {
    readonly groups: Iterable<RaftGroup>
    readonly brokers: Iterable<number>
    readonly isConnected: (brokerId: number) => boolean
  }): void {
    const now = this.#clock.monotonic()
    const leaderless = new Map<RaftGroupId, number>()
    for (const { id, state } of view.groups)
      if (state.leader === 0) leaderless.set(id, this.#leaderless.get(id) ?? now)
    const silent = new Map<number, number>()
    for (const id of view.brokers) if (!view.isConnected(id)) silent.set(id, this.#silent.get(id) ?? now)
    this.#leaderless = leaderless
    this.#silent = silent
  }

  /** Returns 0 if the Raft group has a leader or has not been observed. */
  leaderlessMs(groupId: number): number {
    return this.#since(this.#leaderless.get(groupId as RaftGroupId))
  }

  /** Returns 0 if the broker is connected or has not been observed. */
  silentMs(brokerId: number): number {
    return this.#since(this.#silent.get(brokerId))
  }

  #since(begin: number | undefined): number {
    return begin === undefined ? 0 : Math.round(this.#clock.monotonic() - begin)
  }
}
