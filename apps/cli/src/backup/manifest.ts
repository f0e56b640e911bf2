import { createHash } from 'node:crypto'
import { createReadStream, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { decodeText, messageOf, writeDurably } from '@sluice/foundation'
import type { DatabaseShape } from '@sluice/persistence'

const FILE_NAME = 'backup.json'
const FORMAT = 1

/** A backup or restore failed. The message is meant for the user. */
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

/** Lists the contents of a backup. It is written last, so a directory without a manifest is an incomplete backup. */
export interface Manifest {
  readonly version: string
  readonly made_at: string
  readonly cluster_id: string
  readonly brokers: readonly ({ readonly name: string } & DatabaseShape)[]
  readonly files: readonly BackupFile[]
}

export async function writeManifest(directory: string, manifest: Manifest): Promise<void> {
  const text = JSON.stringify({ format: FORMAT, sha256: digestOf(manifest), ...manifest }, null, 1)
  await writeDurably(join(directory, FILE_NAME), `${text}\n`)
}

/**
 * Reads the manifest of the backup in a directory.
 * @throws BackupError if the manifest is missing or damaged, or has a newer format
 */
export function readManifest(directory: string): Manifest {
  const path = join(directory, FILE_NAME)
  let text: string
  try {
    text = decodeText(readFileSync(path))
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ENOENT') throw cause
    throw new BackupError(
      `${directory} does not contain a complete backup: ${FILE_NAME}, which is written last, is missing`,
      { cause },
    )
  }
  let fields: Record<string, unknown>
  try {
    fields = JSON.parse(text) as Record<string, unknown>
  } catch (cause) {
    throw new BackupError(`${path} is damaged: ${messageOf(cause)}`, { cause })
  }
  const { format, sha256, ...manifest } = fields
  if (typeof format === 'number' && format > FORMAT)
    throw new BackupError(
      `${path} has format ${format}, which needs a newer version of Sluice: upgrade to restore it`,
    )
  if (format !== FORMAT || sha256 !== digestOf(manifest))
    throw new BackupError(`${path} is damaged: its format or checksum is wrong. Use another backup`)
  return manifest as unknown as Manifest
}

/**
 * Verifies the size and checksum of every file in the backup.
 * @throws BackupError that lists the damaged or missing files
 */
export async function checkFiles(directory: string, { files }: Manifest): Promise<void> {
  const problems: string[] = []
  for (const file of files) {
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
    if (found.bytes !== bytes) return `has ${found.bytes} bytes instead of ${bytes}`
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

function digestOf(manifest: object): string {
  return createHash('sha256').update(JSON.stringify(manifest)).digest('hex')
}
