import { createHash } from 'node:crypto'
import { createReadStream, readFileSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Omission } from '@sluice/contracts'
import { decodeUtf8, makeDirectoryDurably, messageOf, writeDurably } from '@sluice/foundation'
import type { DatabaseShape } from '@sluice/persistence'
import { counted } from '../terminal/amount-text.js'

const FILE_NAME = 'backup.json'
const DIRECTORY_FORMAT = 1
const ONLINE_FORMAT = 2
/** A backup of either kind with omissions, which earlier versions would restore without a warning. */
const INCOMPLETE_FORMAT = 3

/** The message is meant for the user. */
export class BackupError extends Error {
  override readonly name = 'BackupError'
}

export interface BackupFile {
  /** Path relative to the backup directory, with `/` as the separator. */
  readonly path: string
  readonly bytes: number
  readonly sha256: string
  /** Size in bytes of the original file, if its trailing zeros were omitted from the copy. */
  readonly full_bytes?: number
}

/** Lists the contents of a backup. It is written last, so a directory without a manifest is an unfinished backup. */
type Manifest = DirectoryManifest | OnlineManifest

interface ManifestHead {
  readonly version: string
  readonly made_at: string
  readonly cluster_id: string
}

/** The manifest of a copy of a data directory, which has every broker's files and database. */
export interface DirectoryManifest extends ManifestHead {
  readonly brokers: readonly ({ readonly name: string } & DatabaseShape)[]
  readonly files: readonly BackupFile[]
  /** Describes the damaged data that a broker's database lacks. Another replica may have it. */
  readonly omitted?: readonly string[]
}

/** The manifest of a backup that was read through the API, which has one copy of each partition. */
export interface OnlineManifest extends ManifestHead {
  readonly id: string
  /** Whether the cluster demanded a key. The backup has neither its admin key nor its token settings. */
  readonly access_control: boolean
  /** True if each Kafka transaction is in the backup completely or not at all. Absent before version 0.6.0. */
  readonly whole_transactions?: boolean
  /** Identifies the cluster, with its restores and forced recoveries. Absent before version 0.6.0. */
  readonly history?: string
  readonly metadata: BackupFile
  readonly partitions: readonly PartitionEntry[]
}

export interface PartitionEntry {
  readonly id: number
  readonly name: string
  /** The backup has the offsets [start, end). */
  readonly start: number
  readonly end: number
  /** The SHA-256 of the last message or record batch, with which an incremental backup recognises the partition. */
  readonly last_batch: string
  readonly has_dead_letters: boolean
  /** The segments have no message of an open or aborted transaction before this offset. Absent before version 0.6.0. */
  readonly committed_to?: number
  /** The damaged data that `--allow-incomplete` has left out. */
  readonly omitted?: readonly Omission[]
  readonly segments: readonly Segment[]
  readonly consumers?: BackupFile
  /** The results, failures and cancellations of jobs. */
  readonly outcomes?: BackupFile
  readonly producers: BackupFile
}

/** A file of consecutive record batches. */
export interface Segment extends BackupFile {
  /** The offset after the last batch. */
  readonly end: number
}

export function isOnline(manifest: Manifest): manifest is OnlineManifest {
  return 'partitions' in manifest
}

export function filesOf(manifest: Manifest): readonly BackupFile[] {
  if (!isOnline(manifest)) return manifest.files
  const ofPartitions = manifest.partitions.flatMap(({ segments, consumers, outcomes, producers }) => [
    ...segments,
    ...(consumers === undefined ? [] : [consumers]),
    ...(outcomes === undefined ? [] : [outcomes]),
    producers,
  ])
  return [manifest.metadata, ...ofPartitions]
}

/** @throws BackupError if it exists and is not empty */
export async function prepareTarget(target: string): Promise<void> {
  await makeDirectoryDurably(target)
  if ((await readdir(target)).length > 0)
    throw new BackupError(`${target} is not empty: use a new directory for each backup`)
}

export async function writeManifest(directory: string, manifest: Manifest): Promise<void> {
  const format = formatOf(manifest)
  const text = JSON.stringify({ format, sha256: digestOf(manifest), ...manifest }, null, 1)
  await writeDurably(join(directory, FILE_NAME), `${text}\n`)
}

/** @throws BackupError if the manifest is missing or damaged, or has a newer format */
export function readManifest(directory: string): Manifest {
  const path = join(directory, FILE_NAME)
  let bytes: Buffer
  try {
    bytes = readFileSync(path)
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ENOENT') throw cause
    throw new BackupError(
      `${directory} does not contain a complete backup: ${FILE_NAME}, which is written last, is missing`,
      { cause },
    )
  }
  let fields: Record<string, unknown>
  try {
    fields = JSON.parse(decodeUtf8(bytes)) as Record<string, unknown>
  } catch (cause) {
    throw new BackupError(`${path} is damaged: ${messageOf(cause)}`, { cause })
  }
  const { format, sha256, ...manifest } = fields
  if (typeof format === 'number' && format > INCOMPLETE_FORMAT)
    throw new BackupError(
      `${path} has format ${format}, which needs a newer version of Sluice: upgrade to restore it`,
    )
  if (sha256 !== digestOf(manifest) || format !== formatOf(manifest as unknown as Manifest))
    throw new BackupError(`${path} is damaged: its format or checksum is wrong. Use another backup`)
  return manifest as unknown as Manifest
}

/**
 * Verifies the size and checksum of every file in the backup.
 * @throws BackupError that lists the damaged or missing files
 */
export async function checkFiles(directory: string, manifest: Manifest): Promise<void> {
  const problems: string[] = []
  for (const file of filesOf(manifest)) {
    const problem = await problemOf(directory, file)
    if (problem !== undefined) problems.push(`${file.path} ${problem}`)
  }
  if (problems.length === 0) return
  const shown = problems.slice(0, 5).join(', ')
  const more = problems.length > 5 ? `, and ${problems.length - 5} more` : ''
  throw new BackupError(`the backup in ${directory} is damaged: ${shown}${more}; nothing was restored`)
}

async function problemOf(
  directory: string,
  { path, bytes, sha256 }: BackupFile,
): Promise<string | undefined> {
  try {
    const found = await digestOfFile(join(directory, path))
    if (found.bytes !== bytes) return `has ${counted(found.bytes, 'byte')} instead of ${bytes}`
    return found.sha256 === sha256 ? undefined : 'has the wrong checksum'
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? 'is missing' : messageOf(error)
  }
}

export async function digestOfFile(path: string): Promise<Pick<BackupFile, 'bytes' | 'sha256'>> {
  const hash = createHash('sha256')
  let bytes = 0
  for await (const chunk of createReadStream(path, { highWaterMark: 1024 * 1024 }) as AsyncIterable<Buffer>) {
    hash.update(chunk)
    bytes += chunk.length
  }
  return { bytes, sha256: hash.digest('hex') }
}

function formatOf(manifest: Manifest): number {
  if (!isOnline(manifest)) return manifest.omitted === undefined ? DIRECTORY_FORMAT : INCOMPLETE_FORMAT
  return manifest.partitions.some(({ omitted }) => omitted !== undefined) ? INCOMPLETE_FORMAT : ONLINE_FORMAT
}

function digestOf(manifest: object): string {
  return createHash('sha256').update(JSON.stringify(manifest)).digest('hex')
}
