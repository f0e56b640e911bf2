import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { BrokerError } from '@sluice/domain'
import {
  BUILD_VERSION,
  decodeUtf8,
  makeDirectoryDurably,
  randomId,
  systemClock,
  writeDurably,
} from '@sluice/foundation'
import { type FeatureRange, FEATURES, supports } from '@sluice/metadata'
import { type BrokerAddress, toBrokerAddress } from '../broker-address.js'

/** The contents of node.json in the data directory. The ids never change once the broker belongs to a cluster. */
export interface NodeIdentity {
  /** 32 hex digits that identify this data directory, even among directories with the same broker id. */
  readonly nodeUuid: string
  /** Empty until the broker belongs to a cluster. */
  readonly clusterId: string
  /** 0 until the broker belongs to a cluster. */
  readonly brokerId: number
  /** True once the broker may join Raft groups. Bootstrap members must first agree on the member list. */
  readonly isPlaced: boolean
  /** Empty if this broker was added later, or bootstrapped by an older version. */
  readonly bootstrapMembers: readonly BootstrapMember[]
  /** Increases at each start, and jumps after a data loss. Raft uses it to tell a node's successive processes apart. */
  readonly starts: number
  /** The evidence that this broker's data was rolled back. Set until it has recovered. */
  readonly rolledBack?: string | undefined
  /** The last known broker addresses, used to find the cluster after a restart. */
  readonly brokers: readonly BrokerAddress[]
  /** The cluster's feature level, or 0 if unknown. It is saved before any data that requires the level is written. */
  readonly featureLevel: number
  /**
   * The Sluice version that created the data directory. Empty for versions before 0.3.0, which had no cluster secret.
   */
  readonly since: string
  /** Set if the broker's data comes from an online backup. */
  readonly restore?: RestoreMark
  /** When this broker was last restored from a backup, in milliseconds since the epoch. */
  readonly restoredAt?: number
}

interface RestoreMark {
  /** The SHA-256 of the restored metadata, which must be the same on all bootstrap members. */
  readonly digest: string
  readonly isComplete: boolean
}

/** The UUID is that of the member's original data directory. */
export interface BootstrapMember {
  readonly id: number
  readonly uuid: string
}

/** Thrown when node.json is unreadable or contradicts the configuration. */
export class NodeIdentityError extends Error {
  override readonly name = 'NodeIdentityError'
}

const FILE_NAME = 'node.json'
/** Adding an optional field does not require a new version. */
const FORMAT = 1

/**
 * Reads node.json. If the file does not exist, creates an identity that belongs to no cluster.
 * @param features the feature levels that this build supports; a directory outside them is rejected unchanged
 * @throws BrokerError UNSUPPORTED_VERSION, NodeIdentityError
 */
export async function openIdentity(
  dataDirectory: string,
  features: FeatureRange = FEATURES,
): Promise<NodeIdentity> {
  await makeDirectoryDurably(dataDirectory, 0o777)
  const file = path.join(dataDirectory, FILE_NAME)
  let bytes: Buffer
  try {
    bytes = await readFile(file)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    const identity = {
      nodeUuid: randomId(),
      clusterId: '',
      brokerId: 0,
      isPlaced: false,
      bootstrapMembers: [],
      starts: 0,
      brokers: [],
      featureLevel: 0,
      since: BUILD_VERSION,
    }
    await saveIdentity(dataDirectory, identity)
    return identity
  }
  return parseIdentity(bytes, file, features)
}

/** Replaces node.json atomically and durably: after a crash, it holds either the old or the new identity. */
export async function saveIdentity(dataDirectory: string, identity: NodeIdentity): Promise<void> {
  const { nodeUuid, clusterId, brokerId, isPlaced, bootstrapMembers, ...rest } = identity
  const stored = { nodeUuid, clusterId, brokerId, isPlaced, founders: bootstrapMembers, ...rest }
  const text = JSON.stringify({ format: FORMAT, version: BUILD_VERSION, ...stored }, undefined, 2)
  await writeDurably(path.join(dataDirectory, FILE_NAME), `${text}\n`, 0o644)
}

/** Records that a stopped broker's data directory has just been restored. @throws BrokerError UNSUPPORTED_VERSION, NodeIdentityError */
export async function markRestored(dataDirectory: string): Promise<void> {
  await saveIdentity(dataDirectory, { ...(await openIdentity(dataDirectory)), restoredAt: systemClock.now() })
}

function parseIdentity(bytes: Buffer, file: string, features: FeatureRange): NodeIdentity {
  let value: unknown
  try {
    value = JSON.parse(decodeUtf8(bytes))
  } catch (cause) {
    throw new NodeIdentityError(
      `${file} is not valid JSON: restore it, or start this broker with an empty data directory`,
      {
        cause,
      },
    )
  }
  const fields = (value ?? {}) as Record<string, unknown>
  checkVersion(fields, file, features)
  const {
    nodeUuid,
    clusterId,
    brokerId,
    starts = 0,
    brokers,
    featureLevel = 0,
    restoredAt,
    rolledBack,
  } = fields
  // Versions that did not record bootstrap members joined the cluster immediately.
  const { isPlaced = clusterId !== '', founders: bootstrapMembers = [], since = '', restore } = fields
  if (
    !isUuid(nodeUuid) ||
    typeof isPlaced !== 'boolean' ||
    !isBootstrapMemberList(bootstrapMembers) ||
    typeof clusterId !== 'string' ||
    !isCount(brokerId) ||
    !isCount(starts) ||
    !isCount(featureLevel) ||
    typeof since !== 'string' ||
    (restore !== undefined && !isRestoreMark(restore)) ||
    !Array.isArray(brokers)
  )
    throw new NodeIdentityError(
      `${file} is not a valid broker identity: restore it, or use an empty data directory`,
    )
  return {
    nodeUuid,
    clusterId,
    brokerId,
    isPlaced,
    bootstrapMembers,
    starts,
    brokers: brokers.map(toBrokerAddress),
    featureLevel,
    since,
    ...(restore === undefined ? {} : { restore }),
    ...(isCount(restoredAt) && { restoredAt }),
    ...(typeof rolledBack === 'string' && { rolledBack }),
  }
}

/**
 * Rejects a data directory that this version cannot read. Runs before the write-ahead log or the database is opened.
 */
function checkVersion(
  { format = FORMAT, version, featureLevel = 0 }: Readonly<Record<string, unknown>>,
  file: string,
  features: FeatureRange,
): void {
  const writer = typeof version === 'string' ? `version ${version.slice(0, 50)}` : 'an earlier version'
  if (format !== FORMAT)
    throw unsupported(
      `${file} has format ${String(format).slice(0, 20)} and was written by ${writer}, but version ${BUILD_VERSION} reads only format ${FORMAT}`,
    )
  if (!isCount(featureLevel) || featureLevel === 0 || supports(features, featureLevel)) return
  const remedy =
    featureLevel > features.max
      ? `start ${typeof version === 'string' ? `${writer} or a later one` : 'a later version'}`
      : 'raise the feature level with the previous version first'
  throw unsupported(
    `the cluster of ${path.dirname(file)} is at feature level ${featureLevel} (recorded by ${writer}), but version ${BUILD_VERSION} supports levels ${features.min} to ${features.max}: ${remedy}`,
  )
}

function unsupported(text: string): BrokerError {
  return new BrokerError('UNSUPPORTED_VERSION', `${text}; nothing was changed`, {
    component: 'broker',
    outcome: 'no',
  })
}

function isRestoreMark(value: unknown): value is RestoreMark {
  const { digest, isComplete } = (value ?? {}) as Record<string, unknown>
  return typeof digest === 'string' && typeof isComplete === 'boolean'
}

function isUuid(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{32}$/.test(value)
}

export function isBootstrapMemberList(value: unknown): value is readonly BootstrapMember[] {
  return (
    Array.isArray(value) &&
    value.every((one: Partial<Record<string, unknown>> | null) => isCount(one?.['id']) && isUuid(one['uuid']))
  )
}

function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
}
