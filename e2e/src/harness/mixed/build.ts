import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { CLI } from '../cli-program.js'

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
/** Builds are unpacked under node_modules, so that they find the native modules and BullMQ, which they share with this one. */
const UNPACKED = path.join(ROOT, 'node_modules/.cache/sluice-builds')

/** Every release, oldest first. `scripts/pack-build.js` archives each in `e2e/fixtures`. */
export const RELEASES = [
  { version: '0.2.0', featureLevel: 3, commit: '28a7a3d644addca1d45ff6461f3739cbcd1faef5' },
  { version: '0.3.0', featureLevel: 4, commit: '11d68d57251ec84ddcd8dcc8224c8db55520b81e' },
  { version: '0.4.0', featureLevel: 5, commit: '5bb39e17932c342eadb58e76c1e2924a2d960e36' },
  { version: '0.5.0', featureLevel: 6, commit: 'dfa0baa6ec70f02eec9aef67e7ae502569401e5a' },
  { version: '0.6.0', featureLevel: 7, commit: '20492d680f89f9835e5d79c7a14f1c28f5059717' },
  { version: '0.7.0', featureLevel: 8, commit: 'c08087e250e1bc678100332614d3b8a5dc2da228' },
  { version: '0.8.0', featureLevel: 9, commit: '37feb19906a47f6eecc6f7202f4faecb751a61ec' },
  { version: '0.9.0', featureLevel: 10, commit: '9e39218f91e3bd304a94bd7d2139fd3a98d33177' },
  { version: '0.10.0', featureLevel: 11, commit: '904abcb9e8c0e0ea11ca516b6a3ebccce695f150' },
] as const

export const LAST_RELEASE = RELEASES.at(-1)!

export type Release = (typeof RELEASES)[number]

export type App = 'broker' | 'write-manager' | 'read-manager' | 'load-balancer'

export interface Build {
  readonly version: string
  readonly root: string
}

export function scriptOf(build: Build, app: App): string {
  return path.join(build.root, 'apps', app, 'dist/main.js')
}

export function currentBuild(): Build {
  return { ...buildAt(ROOT), root: path.resolve(CLI, '../../../..') }
}

/** Unpacks and bundles the archived build of a release, unless it is already cached. */
export function releasedBuild(version: Release['version']): Build {
  const archive = path.join(ROOT, `e2e/fixtures/sluice-${version}.tgz`)
  const hash = createHash('sha256').update(readFileSync(archive)).digest('hex').slice(0, 16)
  const root = path.join(UNPACKED, `${version}-${hash}`)
  if (!existsSync(root)) unpack(archive, root)
  return buildAt(root)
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

/** Unpacks atomically, so that concurrent test runs are safe. */
function unpack(archive: string, root: string): void {
  mkdirSync(UNPACKED, { recursive: true })
  const draft = mkdtempSync(path.join(UNPACKED, 'draft-'))
  execFileSync('tar', ['-xzf', archive, '-C', draft])
  linkPackages(draft)
  execFileSync(process.execPath, [path.join(ROOT, 'scripts/link-release.js'), draft])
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
