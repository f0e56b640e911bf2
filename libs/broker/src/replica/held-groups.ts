import { UNNAMED_GROUP } from '@sluice/domain'
import {
  awaitedGroups,
  consumerIdOfGroup,
  type MetadataState,
  ownersOf,
  type RunnerChoices,
  runnerChoices,
} from '@sluice/metadata'
import type { HeldMatches } from './held-matches.js'

const CACHED_GROUPS_MAX = 1000

/** A key's group: its consumer id, or its name if the key was stored before the group existed. */
type Group = string | number

interface Awaited {
  readonly ids: readonly number[]
  readonly choices: RunnerChoices
  /** The groups of `choices`, and their predecessors. */
  readonly consumerIds: readonly number[]
}

/** Caches the groups that a topic's held keys wait for. A sweep would otherwise scan the topic's consumers for every key. */
export class HeldGroups {
  readonly #topic: string
  readonly #metadata: () => MetadataState
  readonly #matches: HeldMatches
  readonly #awaited = new Map<Group, Awaited>()
  #version = -1

  constructor(topic: string, metadata: () => MetadataState, matches: HeldMatches) {
    this.#topic = topic
    this.#metadata = metadata
    this.#matches = matches
  }

  awaitedIds(group: Group): readonly number[] {
    return this.#of(group).ids
  }

  choicesOf(group: Group): RunnerChoices {
    return this.#of(group).choices
  }

  consumersOf(group: Group): readonly number[] {
    return this.#of(group).consumerIds
  }

  /** Returns a consumer id, and then those of its predecessors that still exist, newest first. */
  lineageOf(consumerId: number): readonly number[] {
    const state = this.#metadata()
    const predecessors = state.consumer(consumerId)?.predecessors
    if (predecessors === undefined) return [consumerId]
    return [consumerId, ...predecessors.flatMap(({ id }) => state.consumer(id)?.id ?? [])]
  }

  /** Returns the consumer id to record in the keys that name this group. */
  idOf(group: string): number | undefined {
    const state = this.#metadata()
    const [id] = group === UNNAMED_GROUP ? [] : this.awaitedIds(group)
    // A successor with a filter can be one of several, which only the id of the replaced group finds.
    const isFiltered = id !== undefined && state.consumer(id)?.leases?.filter !== undefined
    return isFiltered ? consumerIdOfGroup(state, this.#topic, group) : id
  }

  #of(group: Group): Awaited {
    const state = this.#metadata()
    if (this.#version !== state.topicsVersion || this.#awaited.size === CACHED_GROUPS_MAX)
      this.#awaited.clear()
    this.#version = state.topicsVersion
    const known = this.#awaited.get(group)
    if (known !== undefined) return known
    const ids =
      typeof group === 'number'
        ? runningIds(state, this.#topic, group)
        : [...awaitedGroups(state, this.#topic, group).values()]
    const choices = runnerChoices(state, this.#topic, ids)
    const consumerIds = [...new Set(choices.flat().flatMap(({ id }) => this.lineageOf(id)))]
    const awaited = { ids, choices, consumerIds }
    this.#awaited.set(group, awaited)
    this.#matches.update(state, this.#topic)
    return awaited
  }
}

function runningIds(metadata: MetadataState, topic: string, consumerId: number): readonly number[] {
  const { running } = ownersOf(metadata, topic, consumerId)
  return running.length === 0 ? [consumerId] : running.map(({ id }) => id)
}
