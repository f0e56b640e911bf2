import type { Clock } from '@sluice/foundation'
import {
  type BalancePlan,
  emptied,
  isRunning,
  type Joiners,
  type LeaderView,
  type MetadataCommand,
  nextAction,
} from '@sluice/metadata'
import type { Configuration } from '@sluice/raft'
import type { Logger } from 'pino'
import { missingMembers } from '../replica/missing-replicas.js'
import { nextMembersStep } from './metadata-members.js'
import type { MetadataReplica } from './metadata-replica.js'

type LedMetadata = Pick<MetadataReplica, 'serving' | 'state' | 'group' | 'propose'>

const DECISIONS_PER_ROUND = 8
const LONG_MISSING_MS = 10_000

/**
 * Rebalances the cluster from the metadata leader: advances the rebalance plans, assigns replicas to new brokers, and
 * drains brokers that are leaving or dead. All progress is stored in the metadata, so a new leader can resume the work.
 */
export class ClusterBalancer {
  readonly #clock: Clock
  readonly #sizes: () => Promise<ReadonlyMap<number, number>>
  readonly #joiners: () => Joiners
  readonly #logger: Logger
  /** Undefined while another broker leads. */
  #leadingSince: number | undefined
  /** The committed configuration and the commit index at the previous round. */
  #seen: { readonly configuration: Configuration; readonly commit: number } | undefined
  /** The plan as it was at the last decision. */
  #plan: BalancePlan | undefined
  /** When this leader first saw each missing broker as missing. */
  #missingSince = new Map<number, number>()

  constructor(parts: {
    readonly clock: Clock
    /** Returns estimated bytes by Raft group id. */
    readonly sizes: () => Promise<ReadonlyMap<number, number>>
    readonly joiners: () => Joiners
    readonly logger: Logger
  }) {
    this.#clock = parts.clock
    this.#sizes = parts.sizes
    this.#joiners = parts.joiners
    this.#logger = parts.logger
  }

  /** Returns true if the running plan has changed since the last decision, so that further moves may be able to start. */
  hasProgressed({ serving, state }: LedMetadata): boolean {
    return serving && isRunning(state.plan) && state.plan !== this.#plan
  }

  /** Proposes the rebalancing commands that are due. */
  async decide(metadata: LedMetadata): Promise<void> {
    if (!this.#leads(metadata)) return
    const knowsTheDead = this.#knowsTheDead(metadata)
    for (let decisions = 0; decisions < DECISIONS_PER_ROUND; decisions++) {
      this.#plan = metadata.state.plan
      const action = await this.#action(metadata, knowsTheDead)
      if (action === undefined) return
      const { result } = await metadata.propose(action)
      if (action.kind !== 'step-plan')
        this.#logger.info({ decision: action.kind, result }, 'made a rebalancing decision')
      if ('error' in result) return
    }
  }

  #leads({ serving }: LedMetadata): boolean {
    if (serving) this.#leadingSince ??= this.#clock.monotonic()
    else {
      this.#leadingSince = this.#seen = undefined
      this.#missingSince.clear()
    }
    return serving
  }

  /** After a full cluster outage, brokers get one inactivity timeout to report before they count as dead. */
  #knowsTheDead({ state }: LedMetadata): boolean {
    return this.#clock.monotonic() - this.#leadingSince! > state.settings.deadAfterMs.broker
  }

  /** Records which brokers are missing now, and returns those that have been for a while. */
  #trackMissing(missing: readonly number[]): readonly number[] {
    const now = this.#clock.monotonic()
    this.#missingSince = new Map(missing.map((id) => [id, this.#missingSince.get(id) ?? now]))
    return missing.filter((id) => now - this.#missingSince.get(id)! >= LONG_MISSING_MS)
  }

  async #action(metadata: LedMetadata, knowsTheDead: boolean): Promise<MetadataCommand | undefined> {
    const view = (): LeaderView => {
      const { voters, votersOutgoing, learners } = metadata.group.configuration
      const missingBrokers = missingMembers(metadata.group, [...voters, ...learners])
      return {
        now: this.#clock.now(),
        knowsTheDead,
        by: `broker ${metadata.group.state.leader}`,
        metadataMembers: [...voters, ...votersOutgoing, ...learners],
        missingBrokers,
        longMissingBrokers: this.#trackMissing(missingBrokers),
        joiners: this.#joiners(),
      }
    }
    const action = nextAction(metadata.state, view())
    if (action?.kind !== 'start-plan') return action
    // The order, pace and timeouts of the plan's moves depend on how much data they copy.
    const sizes = await this.#sizes()
    return nextAction(metadata.state, { ...view(), sizes })
  }

  /**
   * Makes every broker a member of the metadata Raft group, with up to five voters, and replaces leaving or dead
   * voters.
   */
  changeMembers(metadata: LedMetadata): void {
    if (!this.#leads(metadata)) return
    const { group, state } = metadata
    const knowsTheDead = this.#knowsTheDead(metadata)
    const { configuration, commit, isConfigurationCommitted } = group
    const before = this.#seen
    this.#seen = isConfigurationCommitted ? { configuration, commit } : undefined
    if (before?.configuration !== configuration) return
    const members = [...configuration.voters, ...configuration.learners]
    // The leader has no progress entry for itself.
    const caughtUp = members.filter((id) => (group.progress(id)?.match ?? commit) >= before.commit)
    const going = new Set(emptied(state).map(({ id }) => id as number))
    const { absent } = this.#joiners()
    const step = nextMembersStep(
      {
        configuration,
        isCommitted: isConfigurationCommitted,
        leader: group.state.leader,
        caughtUp: new Set(caughtUp),
      },
      state.brokers().map(({ id, rack, host }) => ({
        id,
        rack,
        host,
        isFit: !absent.includes(id) && (!knowsTheDead || state.healthCheck('broker', id)?.status === 'alive'),
        isAbsent: absent.includes(id),
        isGoing: going.has(id) || state.lostBy(id) !== undefined,
      })),
    )
    if (step.kind === 'hand-over') group.transferLeadership(step.to)
    if (step.kind !== 'change') return
    const { kind } = group.changeConfiguration(step.to)
    const { voters, learners } = step.to
    this.#logger.info({ voters, learners, outcome: kind }, 'changing the members of the metadata group')
  }
}
