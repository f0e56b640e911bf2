import type { Clock } from '@sluice/foundation'
import type { NodeId } from '@sluice/raft'
import type { Metrics } from '@sluice/service'
import type { Logger } from 'pino'
import type { BackgroundTask } from '../background-tasks.js'
import {
  causeOf,
  type ElectingGroup,
  ELECTION_CAUSES,
  type ElectionState,
  electionStateOf,
  type Surroundings,
} from './election-state.js'

interface ElectionWatchParts {
  readonly brokerId: number
  readonly host: { awakeGroups(): Iterable<ElectingGroup>; hears(peer: NodeId): boolean }
  readonly wal: { readonly stalledMs: number }
  readonly clock: Pick<Clock, 'monotonic'>
  readonly logger: Pick<Logger, 'info' | 'warn'>
}

interface ElectionsStatus {
  readonly leaderless: number
  /** One Raft group for each cause. The metadata comes first. */
  readonly groups: readonly (ElectionState & { readonly leaderless_ms: number; readonly count: number })[]
}

/** An ordinary election ends well before this. */
const OVERDUE_MS = 5000
const LOG_INTERVAL_MS = 30_000

/** Reports the Raft groups that have known no leader for a while, in one log line however many they are. */
export class ElectionWatch {
  readonly task: BackgroundTask = { name: 'election watch', everyMs: 1000, run: () => this.check() }
  readonly #parts: ElectionWatchParts
  #since = new Map<ElectingGroup, number>()
  #loggedAt: number | undefined

  constructor(parts: ElectionWatchParts) {
    this.#parts = parts
  }

  get status(): ElectionsStatus {
    const around = this.#surroundings()
    const now = this.#parts.clock.monotonic()
    const overdue = this.#overdue().sort((a, b) => a.id - b.id)
    const byCause = new Map<string, { readonly first: ElectingGroup; count: number }>()
    for (const group of overdue) {
      const cause = causeOf(group, around)
      const alike = byCause.get(cause) ?? { first: group, count: 0 }
      alike.count++
      byCause.set(cause, alike)
    }
    return {
      leaderless: overdue.length,
      groups: Array.from(byCause.values(), ({ first, count }) => ({
        ...electionStateOf(first, around),
        leaderless_ms: Math.round(now - this.#since.get(first)!),
        count,
      })),
    }
  }

  /** A Raft group without a leader never quiesces, so an idle broker has nothing to check. */
  check(): void {
    const { host, clock, logger } = this.#parts
    const now = clock.monotonic()
    const since = new Map<ElectingGroup, number>()
    for (const group of host.awakeGroups())
      if (this.#lacksLeader(group)) since.set(group, this.#since.get(group) ?? now)
    this.#since = since
    if (this.#overdue().length === 0) {
      if (this.#loggedAt !== undefined) logger.info('no Raft group is waiting for a leader any more')
      this.#loggedAt = undefined
    } else if (this.#loggedAt === undefined || now - this.#loggedAt >= LOG_INTERVAL_MS) {
      this.#loggedAt = now
      logger.warn(this.status, 'Raft groups have no leader')
    }
  }

  describe(metrics: Metrics): void {
    metrics.gauge(
      'sluice_leaderless_raft_groups',
      'Raft groups, including the metadata, in which this broker has known no leader for 5 seconds, by cause',
      () => {
        const { groups } = this.status
        return ELECTION_CAUSES.map((cause) => [
          { cause },
          groups.find((one) => one.cause === cause)?.count ?? 0,
        ])
      },
    )
  }

  #overdue(): ElectingGroup[] {
    const latest = this.#parts.clock.monotonic() - OVERDUE_MS
    return [...this.#since].flatMap(([group, since]) =>
      since <= latest && this.#lacksLeader(group) ? [group] : [],
    )
  }

  /** A replica that has not been added yet, or has been removed, is not expected to hear a leader. */
  #lacksLeader({ state, configuration, isRecovering }: ElectingGroup): boolean {
    if (state.leader !== 0) return false
    const { voters, votersOutgoing, learners } = configuration
    const self = this.#parts.brokerId as NodeId
    return isRecovering || [voters, votersOutgoing, learners].some((ids) => ids.includes(self))
  }

  #surroundings(): Surroundings {
    const { brokerId, host, wal } = this.#parts
    return { self: brokerId, hears: (peer) => host.hears(peer), stalledMs: wal.stalledMs }
  }
}
