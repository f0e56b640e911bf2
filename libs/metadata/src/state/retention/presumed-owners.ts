import type { ClusterTables } from '../tables.js'

/**
 * Returns the ids of the consumers that count as sharing each of the dead-letter topics that exist: its users, and all
 * consumers of a topic whose default or former dead-letter topic it is. It scans the list of topics.
 */
export function presumedOwnersOf(
  { topics, consumers }: ClusterTables,
  names: readonly string[],
): ReadonlyMap<string, ReadonlySet<number>> {
  const existing = names.filter((name) => topics.has(name))
  const owners = new Map(existing.map((name) => [name, new Set(consumers.deadLetterUsersOf(name))]))
  const add = (name: string, source: string): void => {
    if (owners.has(name)) for (const id of consumers.of(source)) owners.get(name)!.add(id)
  }
  if (owners.size === 0) return owners
  for (const name of existing) if (name.endsWith('.dead')) add(name, name.slice(0, -'.dead'.length))
  for (const { name: source, formerDeadLetterTopics } of topics.values())
    if (formerDeadLetterTopics !== undefined) for (const name of formerDeadLetterTopics) add(name, source)
  return owners
}
