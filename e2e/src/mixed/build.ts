import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { CLI } from '../cli-program.js'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
/** Below node_modules, so that its code finds the dependencies. */
const UNPACKED = path.join(ROOT, 'node_modules/.cache/sluice-builds')

/** Every release, oldest first. `scripts/pack-build.js` archives each in `e2e/fixtures`. */
export const RELEASES = [
  { version: '0.2.0', featureLevel: 3 },
  { version: '0.3.0', featureLevel: 4 },
] as const

export type Release = (typeof RELEASES)[number]

const LATER_VERSION = '0.99.0'
/** The feature level that `laterBuild` has reached. */
export const LATER_LEVEL = 99

export type App = 'broker' | 'write-manager' | 'read-manager' | 'load-balancer'

/** One version of Sluice, compiled. */
export interface Build {
  readonly version: string
  readonly root: string
}

export function scriptOf(build: Build, app: App): string {
  return path.join(build.root, 'apps', app, 'dist/main.js')
}

/** What the sources here compile to: the programs beside the command line that tests run. */
export function currentBuild(): Build {
  return { ...buildAt(ROOT), root: path.resolve(CLI, '../../../..') }
}

/** Unpacks the archived build of a release, unless an earlier test has. */
export function releasedBuild(version: Release['version']): Build {
  const archive = path.join(ROOT, `e2e/fixtures/sluice-${version}.tgz`)
  const hash = createHash('sha256').update(readFileSync(archive)).digest('hex').slice(0, 16)
  const root = path.join(UNPACKED, hash)
  if (!existsSync(root)) unpack(archive, root)
  return buildAt(root)
}

/**
 * This build as if it were two versions later, with levels of its own that bring nothing. To be deleted when it was
 * used.
 */
export function laterBuild(): Build {
  mkdirSync(UNPACKED, { recursive: true })
  const root = mkdtempSync(path.join(UNPACKED, 'later-'))
  for (const folder of ['libs', 'apps'])
    for (const name of readdirSync(path.join(ROOT, folder)))
      for (const part of ['package.json', 'dist'])
        cpSync(path.join(ROOT, folder, name, part), path.join(root, folder, name, part), { recursive: true })
  cpSync(path.join(ROOT, 'migrations'), path.join(root, 'migrations'), { recursive: true })
  cpSync(path.join(ROOT, 'package.json'), path.join(root, 'package.json'))
  linkPackages(root)
  const { version } = currentBuild()
  for (const file of ['package.json', 'libs/foundation/dist/build-version.js'])
    rewrite(path.join(root, file), version, LATER_VERSION)
  rewrite(path.join(root, 'libs/metadata/dist/entities/feature-level.js'), /max: \d+/, `max: ${LATER_LEVEL}`)
  return buildAt(root)
}

function rewrite(file: string, from: string | RegExp, to: string): void {
  const text = readFileSync(file, 'utf8')
  const changed = text.replace(from, to)
  if (changed === text) throw new Error(`${file} has no ${String(from)}`)
  writeFileSync(file, changed)
}

function buildAt(root: string): Build {
  return { version: manifestAt(root).version, root }
}

function manifestAt(folder: string): { readonly name: string; readonly version: string } {
  return JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8')) as {
    name: string
    version: string
  }
}

/** Whole or not at all, also when two test runs do it at once. */
function unpack(archive: string, root: string): void {
  mkdirSync(UNPACKED, { recursive: true })
  const draft = mkdtempSync(path.join(UNPACKED, 'draft-'))
  execFileSync('tar', ['-xzf', archive, '-C', draft])
  linkPackages(draft)
  try {
    renameSync(draft, root)
  } catch (error) {
    rmSync(draft, { recursive: true, force: true })
    if (!existsSync(root)) throw error
  }
}

function linkPackages(root: string): void {
  const packages = path.join(root, 'node_modules/@sluice')
  mkdirSync(packages, { recursive: true })
  for (const folder of ['libs', 'apps'])
    for (const directory of readdirSync(path.join(root, folder))) {
      const { name } = manifestAt(path.join(root, folder, directory))
      symlinkSync(path.join('../..', folder, directory), path.join(packages, path.basename(name)))
    }
}
