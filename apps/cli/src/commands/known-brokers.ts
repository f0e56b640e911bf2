import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { decodeUtf8 } from '@sluice/foundation'
import type { MachineAddress } from '../machine/machine-address.js'
import { isAddress } from '../machine/machine-record.js'

/** A broker that `sluice start` runs. Its files are in the directory `broker-<number>`. */
export interface KnownBroker {
  readonly number: number
  /** Differs from `number` only if other brokers were added without `sluice start`. */
  readonly id: number
}

export interface KnownBrokers {
  /** Bootstrap members are numbered from 1. The count is 0 until the cluster has been bootstrapped. */
  readonly bootstrapMemberCount: number
  readonly added: readonly KnownBroker[]
  /** Higher than every broker id and directory number in the data directory. */
  readonly nextNumber: number
}

/** The identity of a machine's broker. Its files are in `broker-1`, whatever its id. */
export interface MachineBroker {
  readonly nodeUuid: string | undefined
  /** Undefined until the broker is a member, like `id`. */
  readonly clusterId: string | undefined
  readonly id: number | undefined
  readonly bootstrapMemberCount: number
  /** The last known addresses of the cluster's brokers. */
  readonly members: readonly (MachineAddress & { readonly id?: unknown })[]
}

interface Identity {
  readonly nodeUuid?: unknown
  readonly brokers?: unknown
  readonly clusterId?: unknown
  readonly brokerId?: unknown
  readonly isPlaced?: unknown
  readonly founders?: unknown
  readonly since?: unknown
}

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

export function machineBroker(dataDirectory: string): MachineBroker {
  const identity = readIdentity(join(dataDirectory, 'broker-1')) ?? {}
  const { nodeUuid, clusterId, brokerId, brokers } = identity
  return {
    nodeUuid: typeof nodeUuid === 'string' ? nodeUuid : undefined,
    clusterId: typeof clusterId === 'string' && clusterId !== '' ? clusterId : undefined,
    id: typeof brokerId === 'number' && brokerId !== 0 ? brokerId : undefined,
    bootstrapMemberCount: bootstrapMembersOf(identity).length,
    members: Array.isArray(brokers) ? brokers.filter(isAddress) : [],
  }
}

/** Whether the cluster was created by a version before 0.3.0, which had no credentials. */
export function predatesCredentials(dataDirectory: string, clusterId: string): boolean {
  return readdirSync(dataDirectory).some((name) => {
    const identity = name.startsWith('broker-') ? readIdentity(join(dataDirectory, name)) : undefined
    return identity?.clusterId === clusterId && (identity.since ?? '') === ''
  })
}

/** @returns undefined if the file is missing or unreadable; the broker reports a damaged file when it starts */
function readIdentity(directory: string): Identity | undefined {
  try {
    return (JSON.parse(decodeUtf8(readFileSync(join(directory, 'node.json')))) ?? undefined) as
      | Identity
      | undefined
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
