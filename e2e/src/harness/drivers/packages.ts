import { execFile } from 'node:child_process'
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
} from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { runInThisContext } from 'node:vm'
import { addTarballUrls } from '../tarball-urls.js'

const run = promisify(execFile)

const SOURCES = fileURLToPath(new URL('../../../drivers', import.meta.url))
const INSTALLED = fileURLToPath(new URL('../../../../node_modules/.cache/sluice-drivers', import.meta.url))

/** The packages in `e2e/drivers`. They are not workspaces, because they would add 500 MB to every `npm ci`. */
const GENERATIONS = ['current', 'previous'] as const

export type Generation = (typeof GENERATIONS)[number]

type PackageName = Generation | 'recipes' | 'endpoints' | 'bullmq' | 'bullmq-5' | 'released'

/**
 * Installs the packages of the drivers in `e2e/drivers` into `node_modules/.cache` on first use. To change a
 * version, run `npm install --package-lock-only` in the package's folder. `e2e/drivers/recipes` has the packages that the
 * manual's recipes import, `e2e/drivers/endpoints` those that the tests of `sluice forward` run, and `e2e/drivers/bullmq`
 * those of the applications in a `BullmqProject`. `e2e/drivers/bullmq-5` has the version that cannot be switched.
 */
export async function installDrivers(): Promise<void> {
  await Promise.all(GENERATIONS.map(install))
}

/** Installs the packages that the manual's recipes import, and returns their `node_modules` folder. */
export async function installRecipePackages(): Promise<string> {
  await install('recipes')
  return path.join(folderOf('recipes'), 'node_modules')
}

/** Installs the packages with which the tests of `sluice forward` run endpoints, and returns their `node_modules` folder. */
export async function installEndpointPackages(): Promise<string> {
  await install('endpoints')
  return path.join(folderOf('endpoints'), 'node_modules')
}

/** Installs the packages of the applications that run on `sluice/bullmq`, and returns their `node_modules` folder. */
export async function installBullmqPackages(): Promise<string> {
  await install('bullmq')
  return path.join(folderOf('bullmq'), 'node_modules')
}

/** Installs BullMQ 5 with its Redis client, and returns their `node_modules` folder. */
export async function installBullmq5(): Promise<string> {
  await install('bullmq-5')
  return path.join(folderOf('bullmq-5'), 'node_modules')
}

/** Installs the libraries that the releases were made with, and links them into the `node_modules` of a release's folder. */
export async function linkReleasedLibraries(folder: string): Promise<void> {
  await install('released')
  const [installed, linked] = [
    path.join(folderOf('released'), 'node_modules'),
    path.join(folder, 'node_modules'),
  ]
  mkdirSync(linked, { recursive: true })
  for (const name of readdirSync(installed)) symlinkSync(path.join(installed, name), path.join(linked, name))
}

/** Returns a `require` for installed packages. */
export function requireOf(name: PackageName): NodeJS.Require {
  const folder = folderOf(name)
  // Otherwise, Node would silently resolve the versions of the workspaces.
  if (!existsSync(folder)) throw new Error('The drivers are not installed. Call installDrivers() first.')
  return nativeRequire(folder)
}

/** Returns Node's own `require` for a package's folder. Jest's cannot load ES modules. */
export function nativeRequire(folder: string): NodeJS.Require {
  const modules = (runInThisContext('process') as NodeJS.Process).getBuiltinModule('node:module')
  return modules.createRequire(path.join(folder, 'package.json'))
}

function folderOf(name: PackageName): string {
  const hash = createHash('sha256')
  for (const file of hasPrisma(name) ? ['package-lock.json', 'schema.prisma'] : ['package-lock.json'])
    hash.update(readFileSync(path.join(SOURCES, name, file)))
  return path.join(INSTALLED, `${name}-${hash.digest('hex').slice(0, 16)}`)
}

function hasPrisma(name: PackageName): boolean {
  return GENERATIONS.some((generation) => generation === name)
}

/** Installs atomically, so that concurrent test runs are safe. */
async function install(name: PackageName): Promise<void> {
  if (existsSync(folderOf(name))) return
  mkdirSync(INSTALLED, { recursive: true })
  const draft = mkdtempSync(path.join(INSTALLED, 'draft-'))
  try {
    cpSync(path.join(SOURCES, name), draft, { recursive: true })
    await addTarballUrls(draft)
    await run('npm', ['ci', '--prefer-offline', '--prefix', draft], { cwd: draft })
    if (hasPrisma(name)) await generatePrismaClient(draft)
    renameSync(draft, folderOf(name))
  } catch (error) {
    rmSync(draft, { recursive: true, force: true })
    if (!existsSync(folderOf(name))) throw error
  }
}

async function generatePrismaClient(project: string): Promise<void> {
  await run(process.execPath, ['node_modules/prisma/build/index.js', 'generate'], {
    cwd: project,
    // Prisma downloads each native engine whose path is not set, although it generates this client without them.
    env: {
      ...process.env,
      PRISMA_SCHEMA_ENGINE_BINARY: process.execPath,
      PRISMA_QUERY_ENGINE_LIBRARY: process.execPath,
      CHECKPOINT_DISABLE: '1',
    },
  })
}
