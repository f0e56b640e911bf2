import { DEFAULT_GROUP, type FilterJson } from '@sluice/domain'
import { awaitedGroups } from './awaited-groups.js'
import type { MetadataState } from './metadata-state.js'

export interface JobRunner {
  readonly id: number
  readonly filter: FilterJson | undefined
}

/** Lists of groups, in order of preference. */
export type RunnerChoices = readonly (readonly JobRunner[])[]

/**
 * Returns the groups that a unique job or a tick may wait for. If the awaited groups reject it, it must stay unique for
 * those that run it: the default group, or else all others. If none does, it waits in the newest replaced group that
 * matches it, from which a split can still take it.
 */
export function runnerChoices(
  state: MetadataState,
  topic: string,
  awaitedIds: readonly number[],
): RunnerChoices {
  const runnerOf = (id: number): JobRunner => ({ id, filter: state.consumer(id)?.leases?.filter })
  const awaited = awaitedIds.map(runnerOf)
  if (awaited.length === 0) return []
  if (awaited.some(({ filter }) => filter === undefined)) return [awaited]
  const groups = [...state.consumersOf(topic)].filter((id) => state.consumer(id)?.groupName !== undefined)
  const replaced = groups.filter((id) => state.successorOf(topic, id) !== undefined).sort((a, b) => b - a)
  return [
    awaited,
    Array.from(awaitedGroups(state, topic, DEFAULT_GROUP).values(), runnerOf),
    groups.filter((id) => !replaced.includes(id)).map(runnerOf),
    ...replaced.map((id) => [runnerOf(id)]),
  ]
}

/** Returns the groups that receive a job, from the first list that has any. */
export function runnersOf(
  choices: RunnerChoices,
  matches: (filter: FilterJson) => boolean,
): readonly JobRunner[] {
  for (const groups of choices) {
    const runners = groups.filter(({ filter }) => filter === undefined || matches(filter))
    if (runners.length > 0) return runners
  }
  return []
}
