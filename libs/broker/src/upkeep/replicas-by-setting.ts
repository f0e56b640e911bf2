import type { MetadataState, TopicSettings } from '@sluice/metadata'

type Topics = Pick<MetadataState, 'topics' | 'topicsVersion'>

/** Finds the replicas of the topics that have some setting. It looks through all topics only after one of them has changed. */
export class ReplicasBySetting<Replica> {
  readonly #replicas: ReadonlyMap<number, Replica>
  readonly #isWanted: (settings: TopicSettings) => boolean
  #known:
    { readonly state: Topics; readonly version: number; readonly groupIds: readonly number[] } | undefined

  /** @param replicas those that are open, by group; the caller goes on changing the map */
  constructor(replicas: ReadonlyMap<number, Replica>, isWanted: (settings: TopicSettings) => boolean) {
    this.#replicas = replicas
    this.#isWanted = isWanted
  }

  of(state: Topics): readonly Replica[] {
    if (this.#known?.state !== state || this.#known.version !== state.topicsVersion) {
      const groupIds = state
        .topics()
        .flatMap(({ settings, partitions }) => (this.#isWanted(settings) ? partitions : []))
        .map(({ groupId }) => groupId)
      this.#known = { state, version: state.topicsVersion, groupIds }
    }
    return this.#known.groupIds.flatMap((groupId) => this.#replicas.get(groupId) ?? [])
  }
}
