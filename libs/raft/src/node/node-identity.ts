import { createHash } from 'node:crypto'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { makeDirectoryDurably, readIfPresent, secureRandomBytes, writeDurably } from '@sluice/foundation'
import { IdentityError } from './errors.js'

/**
 * Identifies the node that owns a data directory. The UUID is generated when the directory is created. A node that lost
 * its disk returns with a new UUID, so its peers can tell it apart from the node that voted and acknowledged entries
 * under the same id.
 */
export interface NodeIdentity {
  /** 16 random bytes. */
  readonly uuid: Uint8Array
  /** 16 bytes, the same for all nodes of a cluster. */
  readonly clusterId: Uint8Array
  /** `host:port`, or an observer's random name. */
  readonly address: string
  /**
   * Addresses of the group's initial members, as given at this node's first start. Empty on a node that joined later.
   * The list is permanent: different arguments at a later start do not change the group.
   */
  readonly members: readonly string[]
  /** Increases at each start, from 1. The start time would not do, because the clock can go backwards. */
  readonly bootEpoch: number
  /** True if the data directory was empty at this start, or if the node has no data directory. */
  readonly isNew: boolean
  readonly participation: Participation
  /**
   * The UUIDs that the initial members had when the group was bootstrapped, by address. Empty on a node that joined
   * later, has recovered from data loss, or was created by an older version.
   */
  readonly bootstrap: Readonly<Record<string, string>>
}

/**
 * How far a node has joined its Raft groups. A `blank` node has no data, and does not know yet whether they exist.
 *
 *     blank ──── all initial members are blank ──────────────────────▶ member
 *       └─────── a group exists ──▶ recovering ── has recovered ──────────▲
 *                                       ▲─ its log is gone or rolled back ┘
 *
 * Only a `member` votes. An identity file without this field belongs to a member.
 */
type Participation = 'blank' | 'recovering' | 'member'

export type NodeOwner = Pick<NodeIdentity, 'clusterId' | 'address' | 'members'>

const FILE = 'identity.json'
const FORMAT = 1
const UUID_HEX = /^[0-9a-f]{32}$/

export function clusterIdOf(name: string): Uint8Array {
  return Uint8Array.from(createHash('sha256').update(`sluice raft cluster ${name}`).digest().subarray(0, 16))
}

export function volatileIdentity(owner: NodeOwner): NodeIdentity {
  return {
    ...owner,
    uuid: Uint8Array.from(secureRandomBytes(16)),
    bootEpoch: 1,
    isNew: true,
    participation: 'blank',
    bootstrap: {},
  }
}

/**
 * Creates the identity if the directory is empty or missing. The incremented `bootEpoch` is durable on return.
 * @throws IdentityError if the directory belongs to another node or cluster, contains data but no identity, or has an
 * invalid identity file
 */
export async function openIdentity(directory: string, owner: NodeOwner): Promise<NodeIdentity> {
  await makeDirectoryDurably(directory)
  const path = join(directory, FILE)
  const text = await readIfPresent(path)
  if (text !== undefined) {
    const found = checked(path, parseIdentity(path, text), owner)
    const identity = { ...found, bootEpoch: found.bootEpoch + 1 }
    await writeIdentity(path, identity)
    return identity
  }
  // Ignore temporary files left by a crash during the first start. No data is written before the identity is complete.
  const others = (await readdir(directory)).filter((name) => !name.startsWith('.'))
  if (others.length > 0)
    throw new IdentityError(`${directory} contains data (${others.sort().join(', ')}) but no ${FILE}`)
  const identity = volatileIdentity(owner)
  await writeIdentity(path, identity)
  return identity
}

/**
 * Reads the identity file in a stopped node's data directory.
 * @throws IdentityError if the directory has no identity file
 */
export async function readIdentity(directory: string): Promise<NodeIdentity> {
  const path = join(directory, FILE)
  const text = await readIfPresent(path)
  if (text === undefined) throw new IdentityError(`${directory} is not a data directory: it has no ${FILE}`)
  return parseIdentity(path, text)
}

/** Durably replaces the node identity file in a data directory. */
export function saveIdentity(directory: string, identity: NodeIdentity): Promise<void> {
  return writeIdentity(join(directory, FILE), identity)
}

async function writeIdentity(path: string, identity: NodeIdentity): Promise<void> {
  const { uuid, clusterId, address, members, bootEpoch, participation, bootstrap } = identity
  const content = {
    format: FORMAT,
    uuid: uuidText(uuid),
    clusterId: uuidText(clusterId),
    address,
    members,
    bootEpoch,
    participation,
    bootstrap,
  }
  await writeDurably(path, `${JSON.stringify(content)}\n`)
}

function checked(path: string, found: NodeIdentity, owner: NodeOwner): NodeIdentity {
  if (found.address !== owner.address)
    throw new IdentityError(`${path} belongs to node ${found.address}, but this node is ${owner.address}`)
  if (uuidText(found.clusterId) !== uuidText(owner.clusterId))
    throw new IdentityError(`${path} belongs to a node of another cluster`)
  return found
}

function parseIdentity(path: string, text: string): NodeIdentity {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (cause) {
    throw new IdentityError(`${path} is corrupt`, { cause })
  }
  const fields = (value ?? {}) as Record<string, unknown>
  const { format, uuid, clusterId, address, members, bootEpoch } = fields
  const { participation = 'member', bootstrap = {} } = fields
  if (format !== FORMAT) throw new IdentityError(`${path} has a format that this version does not support`)
  if (
    !isUuidHex(uuid) ||
    !isUuidHex(clusterId) ||
    typeof address !== 'string' ||
    !isTexts(members) ||
    !isCount(bootEpoch) ||
    !isParticipation(participation) ||
    !isUuidsByAddress(bootstrap)
  )
    throw new IdentityError(`${path} is corrupt`)
  return {
    uuid: bytes(uuid),
    clusterId: bytes(clusterId),
    address,
    members,
    bootEpoch,
    isNew: false,
    participation,
    bootstrap,
  }
}

function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value > 0
}

function isTexts(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((text) => typeof text === 'string')
}

function isParticipation(value: unknown): value is Participation {
  return value === 'blank' || value === 'recovering' || value === 'member'
}

function isUuidsByAddress(value: unknown): value is Record<string, string> {
  return typeof value === 'object' && value !== null && Object.values(value).every(isUuidHex)
}

function isUuidHex(value: unknown): value is string {
  return typeof value === 'string' && UUID_HEX.test(value)
}

export function uuidText(uuid: Uint8Array): string {
  return Buffer.from(uuid).toString('hex')
}

function bytes(text: string): Uint8Array {
  return Uint8Array.from(Buffer.from(text, 'hex'))
}
