import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  chownSync,
  closeSync,
  existsSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import {
  type ServerSetup,
  setSuperuserPassword,
  SUPERUSER,
  writeAuthenticationFiles,
} from './authentication.js'
import type { Binaries } from './binaries.js'
import { dataPlace } from './data-place.js'
import { CHILD_ENVIRONMENT } from './environment.js'
import { storeOutsideHome } from './outside-store.js'
import { ownedName, sweepAbandoned } from './owned-names.js'
import { canEnter, type ServerUser } from './server-user.js'
import { PostgresStartError } from './start-error.js'

/**
 * Where the data really is: the path asked for, or what its link names. For a user that cannot reach
 * the path on a system without /proc, a new directory elsewhere, with a link to it in the path's place.
 *
 * @throws PostgresStartError DATA_DIRECTORY
 */
export function resolveDataDirectory(
  path: string,
  user: ServerUser | undefined,
  onLog: (line: string) => void,
): string {
  const link = lstatSync(path, { throwIfNoEntry: false })
  if (link?.isSymbolicLink() === true && !existsSync(path))
    throw new PostgresStartError(
      'DATA_DIRECTORY',
      `the data of ${path} was kept in ${readlinkSync(path)}, which is gone: bring it back, or remove the link to begin with nothing`,
    )
  const parent = dirname(path)
  mkdirSync(parent, { recursive: true })
  if (link?.isSymbolicLink() === true) return realpathSync(path)
  const place = join(realpathSync(parent), basename(path))
  if (process.platform === 'linux' || user === undefined || canEnter(user, parent)) return place
  if (link !== undefined && !isEmptyDirectory(place))
    throw new PostgresStartError(
      'DATA_DIRECTORY',
      `the user that PostgreSQL runs as, ${user.uid}, cannot reach ${place}: make every directory above it passable (chmod o+x)`,
    )
  if (link !== undefined) rmSync(place, { recursive: true })
  const home = mkdtempSync(join(storeOutsideHome(), 'data-'))
  chmodSync(home, 0o755)
  const elsewhere = join(home, basename(path))
  // A directory of its user's, empty for now, so that the link is good from the start.
  mkdirSync(elsewhere, { mode: 0o700 })
  chownSync(elsewhere, user.uid, user.gid)
  symlinkSync(elsewhere, place)
  onLog(
    `the database's files are in ${elsewhere}, because the user PostgreSQL runs as cannot reach ${parent}`,
  )
  return elsewhere
}

/**
 * Makes the data directory unless it is there, whole or not at all: a half-made one carries a version
 * file, and the server would even start on it. So it is made beside and then renamed.
 *
 * @param fill runs `initdb`, or copies a template
 * @throws PostgresStartError DATA_DIRECTORY
 */
export async function prepareDataDirectory(
  directory: string,
  setup: ServerSetup,
  fill: (emptyDirectory: string) => Promise<void>,
): Promise<void> {
  const draftPrefix = `${basename(directory)}.init.`
  sweepAbandoned(dirname(directory), draftPrefix)
  if (!existsSync(directory) || isEmptyDirectory(directory))
    await create(directory, join(dirname(directory), ownedName(draftPrefix)), setup, fill)
  checkWhole(directory, setup.binaries, setup.user)
}

async function create(
  directory: string,
  unfinished: string,
  setup: ServerSetup,
  fill: (emptyDirectory: string) => Promise<void>,
): Promise<void> {
  const { user, durable } = setup
  mkdirSync(unfinished, { mode: 0o700 })
  if (user !== undefined) chownSync(unfinished, user.uid, user.gid)
  try {
    await fill(unfinished)
    await setSuperuserPassword(unfinished, await writeAuthenticationFiles(unfinished, user), setup)
    try {
      // An empty directory gives way; a filled one is another starter's, who was quicker.
      renameSync(unfinished, directory)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code !== 'ENOTEMPTY' && code !== 'EEXIST') throw error
    }
    if (durable) syncDirectory(dirname(directory))
  } finally {
    rmSync(unfinished, { recursive: true, force: true })
  }
}

/** @throws PostgresStartError DATA_DIRECTORY */
export async function runInitdb(directory: string, { binaries, user, durable }: ServerSetup): Promise<void> {
  const { cwd, argument } = dataPlace(directory, user)
  const child = spawn(
    binaries.initdb,
    [
      '-D',
      argument,
      `--username=${SUPERUSER}`,
      '--auth-host=scram-sha-256',
      '--auth-local=reject',
      '--encoding=UTF8',
      '--locale=C',
      '--data-checksums',
      '--no-instructions',
      ...(durable ? [] : ['--no-sync']),
    ],
    { cwd, env: CHILD_ENVIRONMENT, stdio: ['ignore', 'ignore', 'pipe'], ...user },
  )
  let complaint = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => (complaint = (complaint + text).slice(-4000)))
  const [code] = (await once(child, 'close')) as [number | null]
  if (code !== 0)
    throw new PostgresStartError('DATA_DIRECTORY', `initdb could not make ${directory}: ${complaint.trim()}`)
}

/** Major version of the data in a directory; `undefined` when it holds none. */
export function storedMajor(directory: string): number | undefined {
  const versionFile = join(directory, 'PG_VERSION')
  return existsSync(versionFile) ? Number.parseInt(readFileSync(versionFile, 'utf8'), 10) : undefined
}

function checkWhole(directory: string, binaries: Binaries, user: ServerUser | undefined): void {
  const major = storedMajor(directory)
  if (major === undefined)
    throw new PostgresStartError(
      'DATA_DIRECTORY',
      `${directory} is not empty and holds no PostgreSQL data: choose another data directory`,
    )
  if (major !== binaries.major)
    throw new PostgresStartError(
      'DATA_DIRECTORY',
      `${directory} holds data of PostgreSQL ${major}, and the server here (${binaries.postgres}) is ${binaries.major}: install PostgreSQL ${major}, or choose another data directory`,
    )
  if (!existsSync(join(directory, 'global/pg_control')) || !existsSync(join(directory, 'postgresql.conf')))
    throw new PostgresStartError(
      'DATA_DIRECTORY',
      `${directory} is only half made, by an initdb that was interrupted: remove it, then start again`,
    )
  if (user !== undefined && statSync(directory).uid === 0)
    throw new PostgresStartError(
      'DATA_DIRECTORY',
      `${directory} belongs to root, as whom PostgreSQL does not run: chown -R ${user.uid}:${user.gid} ${directory}`,
    )
}

function isEmptyDirectory(path: string): boolean {
  return statSync(path).isDirectory() && readdirSync(path).length === 0
}

function syncDirectory(path: string): void {
  const descriptor = openSync(path, 'r')
  try {
    fsyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}
