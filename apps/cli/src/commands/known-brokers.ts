import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { decodeText } from '@sluice/foundation'

/** A broker of a cluster that `sluice start` runs: its files are in the directory `broker-<number>`. */
export interface KnownBroker {
  readonly number: number
  /** What the cluster calls it; another number only after brokers came by another way. */
  readonly id: number
}

/** The brokers of a data directory that have taken their place in its cluster. */
export interface KnownBrokers {
  /** Brokers 1 to this number founded the cluster; 0 while it has not been founded. */
  readonly founderCount: number
  /** Those that were added to it later. */
  readonly added: readonly KnownBroker[]
  /** No broker has this number or id, or had it. */
  readonly nextNumber: number
}

interface Identity {
  readonly clusterId?: unknown
  readonly brokerId?: unknown
  readonly isPlaced?: unknown
  readonly founders?: unknown
  readonly since?: unknown
}

/** Reads what the brokers have noted of themselves in their data directories. */
export function knownBrokers(dataDirectory: string, clusterId: string): KnownBrokers {
  const placed: KnownBroker[] = []
  const founders = new Set<number>()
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
    for (const founder of foundersOf(identity)) founders.add(founder)
  }
  // Brokers of an early version did not note who founded the cluster: they all did.
  const founderCount = Math.max(0, ...(founders.size > 0 ? founders : placed.map(({ number }) => number)))
  const added = placed.filter(({ number }) => number > founderCount).sort((a, b) => a.number - b.number)
  const numbers = added.map(({ number }) => number)
  return { founderCount, added, nextNumber: Math.max(highest, founderCount, ...numbers) + 1 }
}

/** True when a version before 0.3.0 made the cluster: that had no credentials. */
export function predatesCredentials(dataDirectory: string, clusterId: string): boolean {
  return readdirSync(dataDirectory).some((name) => {
    const identity = name.startsWith('broker-') ? readIdentity(join(dataDirectory, name)) : undefined
    return identity?.clusterId === clusterId && (identity.since ?? '') === ''
  })
}

/** @returns undefined for a directory without a broker, and for one that only the broker itself can judge */
function readIdentity(directory: string): Identity | undefined {
  try {
    return (JSON.parse(decodeText(readFileSync(join(directory, 'node.json')))) ?? undefined) as
      Identity | undefined
  } catch {
    return undefined
  }
}

function foundersOf({ founders }: Identity): readonly number[] {
  if (!Array.isArray(founders)) return []
  return founders.flatMap((one: { readonly id?: unknown } | null) =>
    typeof one?.id === 'number' ? [one.id] : [],
  )
}
