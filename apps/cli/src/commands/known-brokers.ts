import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { decodeText } from '@sluice/foundation'

/** A broker that `sluice start` runs. Its files are in the directory `broker-<number>`. */
export interface KnownBroker {
  readonly number: number
  /**
   * The broker's id in the cluster. It differs from the number in the broker's directory name only if other brokers
   * were added without `sluice start`.
   */
  readonly id: number
}

/** The brokers in a data directory that have joined its cluster. */
export interface KnownBrokers {
  /**
   * Number of brokers that created the cluster (the bootstrap members, numbered from 1). 0 if the cluster has not been
   * bootstrapped yet.
   */
  readonly bootstrapMemberCount: number
  /** The brokers that were added after the cluster was created. */
  readonly added: readonly KnownBroker[]
  /**
   * The number for the next new broker. It is higher than every broker id and directory number that the data directory
   * records.
   */
  readonly nextNumber: number
}

interface Identity {
  readonly clusterId?: unknown
  readonly brokerId?: unknown
  readonly isPlaced?: unknown
  readonly founders?: unknown
  readonly since?: unknown
}

/** Reads the identity files (`node.json`) of the brokers in a data directory. */
export function knownBrokers(dataDirectory: string, clusterId: string): KnownBrokers {
  const placed: KnownBroker[] = []
  const bootstrapMembers = new Set<number>()
  let highest = 0
  for (const name of readdirSync(dataDirectory)) {
    const match = /^broker-(extra-)?([1-9][0-9]*)$/.exec(name)
    const identity = match === null ? undefined : readIdentity(join(dataDirectory, name))
    if (match === null || identity === undefined) continue
    const { brokerId: id, isPlaced = true } = identity
    if (identity.clusterId !== clusterId || isPlaced !== true || typeof id !== 'number') continue
    highest = Math.max(highest, id)
    if (match[1] !== undefined) continue
    placed.push({ number: Number(match[2]), id })
    for (const bootstrapMember of bootstrapMembersOf(identity)) bootstrapMembers.add(bootstrapMember)
  }
  // Early versions did not record the bootstrap members. In their clusters, every broker is one.
  const bootstrapMemberCount = Math.max(
    0,
    ...(bootstrapMembers.size > 0 ? bootstrapMembers : placed.map(({ number }) => number)),
  )
  const added = placed
    .filter(({ number }) => number > bootstrapMemberCount)
    .sort((a, b) => a.number - b.number)
  const numbers = added.map(({ number }) => number)
  return { bootstrapMemberCount, added, nextNumber: Math.max(highest, bootstrapMemberCount, ...numbers) + 1 }
}

/** Whether the cluster was created by a version before 0.3.0, which had no credentials. */
export function predatesCredentials(dataDirectory: string, clusterId: string): boolean {
  return readdirSync(dataDirectory).some((name) => {
    const identity = name.startsWith('broker-') ? readIdentity(join(dataDirectory, name)) : undefined
    return identity?.clusterId === clusterId && (identity.since ?? '') === ''
  })
}

/**
 * Reads a broker's identity file, `node.json`.
 * @returns undefined if the file is missing or unreadable; the broker reports a damaged file when it starts
 */
function readIdentity(directory: string): Identity | undefined {
  try {
    return (JSON.parse(decodeText(readFileSync(join(directory, 'node.json')))) ?? undefined) as
      Identity | undefined
  } catch {
    return undefined
  }
}

function bootstrapMembersOf({ founders: bootstrapMembers }: Identity): readonly number[] {
  if (!Array.isArray(bootstrapMembers)) return []
  return bootstrapMembers.flatMap((one: { readonly id?: unknown } | null) =>
    typeof one?.id === 'number' ? [one.id] : [],
  )
}
