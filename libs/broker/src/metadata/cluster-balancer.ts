import type { Clock } from '@sluice/foundation'
import { emptied, type Joiners, type LeaderView, type MetadataCommand, nextAction } from '@sluice/metadata'
import type { Configuration } from '@sluice/raft'
import type { Logger } from 'pino'
import { missingMembers } from '../replica/missing-replicas.js'
import { nextMembersStep } from './metadata-members.js'
import type { MetadataReplica } from './metadata-replica.js'

type LedMetadata = Pick<MetadataReplica, 'serving' | 'state' | 'group' | 'propose'>

const DECISIONS_PER_ROUND = 8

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

  async round(metadata: LedMetadata): Promise<void> {
    if (!metadata.serving) {
      this.#leadingSince = undefined
      this.#seen = undefined
      return
    }
    this.#leadingSince ??= this.#clock.monotonic()
    // After a full cluster outage, brokers get one inactivity timeout to report before they count as dead.
    const knowsTheDead =
      this.#clock.monotonic() - this.#leadingSince > metadata.state.settings.deadAfterMs.broker
    this.#changeMembers(metadata, knowsTheDead)
    for (let decisions = 0; decisions < DECISIONS_PER_ROUND; decisions++) {
      const action = await this.#action(metadata, knowsTheDead)
      if (action === undefined) return
      const { result } = await metadata.propose(action)
      if (action.kind !== 'step-plan')
        this.#logger.info({ decision: action.kind, result }, 'made a rebalancing decision')
      if ('error' in result) return
    }
  }

  async #action(metadata: LedMetadata, knowsTheDead: boolean): Promise<MetadataCommand | undefined> {
    const view = (): LeaderView => {
      const { voters, votersOutgoing, learners } = metadata.group.configuration
      return {
        now: this.#clock.now(),
        knowsTheDead,
        by: `broker ${metadata.group.state.leader}`,
        metadataMembers: [...voters, ...votersOutgoing, ...learners],
        missingBrokers: missingMembers(metadata.group, [...voters, ...learners]),
        joiners: this.#joiners(),
      }
    }
    const action = nextAction(metadata.state, view())
    if (action?.kind !== 'start-plan') return action
    // The timeouts of the plan's moves depend on how much data they copy.
    const sizes = await this.#sizes()
    return nextAction(metadata.state, { ...view(), sizes })
  }

  /**
   * Makes every broker a member of the metadata Raft group, with up to five voters, and replaces leaving or dead
   * voters.
   */
  #changeMembers({ group, state }: LedMetadata, knowsTheDead: boolean): void {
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
