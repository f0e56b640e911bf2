import { BrokerError } from '@sluice/domain'
import { BUILD_VERSION } from '@sluice/foundation'
import { changesBrokers, FEATURES, type MetadataChanges, supports } from '@sluice/metadata'
import type { BrokerPeers } from '../broker-peers.js'
import type { MemberParts } from '../member-parts.js'
import type { Placement } from '../placement/open-placement.js'
import type { MetadataSource } from './metadata-source.js'

interface Needs extends Pick<
  MemberParts,
  'addressesGiven' | 'highestLevel' | 'onFeatureLevel' | 'onBrokersChanged' | 'onFatal' | 'logger'
> {
  readonly source: MetadataSource
  readonly peers: BrokerPeers
  readonly placement: Pick<Placement, 'replicas' | 'removal'>
  /** True for a broker whose own replica of the metadata was swept through when it started. */
  readonly isFirstVoter: boolean
}

/** Has this broker do what the metadata says: its feature level, its replicas, and where the other brokers are. */
export class MetadataUpdates {
  readonly #needs: Needs

  constructor(needs: Needs) {
    this.#needs = needs
  }

  /** @param changes undefined when anything may have changed */
  take(changes: readonly MetadataChanges[] | undefined): void {
    const { source, peers, placement, addressesGiven, onBrokersChanged } = this.#needs
    const { state } = source
    // Settings mean nothing before the metadata of a cluster is here.
    if (state.clusterId !== '') this.#checkFeatureLevel(state.settings.featureLevel)
    for (const { lost } of state.recoveries()) for (const id of lost) peers.fence(id)
    this.#removeGone(changes)
    placement.replicas.place(changes?.flatMap(({ partitions }) => partitions) ?? state.partitions())
    if (changes?.some(changesBrokers) === false) return
    const brokers = state.brokers().map(({ id, host, port }) => ({ id, host, port }))
    // An address that this process was started with is newer than what the metadata remembers, until that broker has
    // said where it is.
    peers.update(brokers.filter((broker) => !addressesGiven.has(broker.id)))
    onBrokersChanged(brokers)
  }

  /** Ends a broker that would not understand what the others write. */
  #checkFeatureLevel(said: number): void {
    const { highestLevel, onFeatureLevel, onFatal } = this.#needs
    // Levels only rise: a state from before this broker was last here does not lower it.
    const level = Math.max(said, highestLevel())
    if (supports(FEATURES, level)) onFeatureLevel(level)
    else
      onFatal(
        new BrokerError(
          'UNSUPPORTED_VERSION',
          `the cluster is at feature level ${level}, version ${BUILD_VERSION} runs in ${FEATURES.min} to ${FEATURES.max}: start a version that runs in it`,
          { component: 'broker' },
        ),
      )
  }

  #removeGone(changes: readonly MetadataChanges[] | undefined): void {
    const { source, placement, isFirstVoter, logger } = this.#needs
    const { replicas, removal } = placement
    const { state } = source
    for (const { removed } of changes ?? [])
      for (const gone of removed) if (gone.kind === 'partition') replicas.remove(gone.partition)
    if (changes !== undefined) return
    replicas.removeAll((groupId) => state.wasRemoved(groupId))
    if (!isFirstVoter)
      removal.sweep(state, false).catch((err: unknown) => {
        logger.warn({ err }, 'what is left of deleted partitions could not be looked for')
      })
  }
}
