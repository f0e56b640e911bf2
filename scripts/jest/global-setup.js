/** Starts one throw-away PostgreSQL for a Jest run; tests find it through SLUICE_TEST_POSTGRES_URL. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, realpathSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bundleDependencies } from './dependencies.js'
import { buildPrograms, PROGRAMS } from './programs.js'

const root = fileURLToPath(new URL('../..', import.meta.url))
const door = new URL('../../libs/postgres/dist/index.js', import.meta.url)

export default async function setup() {
  // Every Node process parses these certificates at startup, and only the tests that run npm need them.
  if (process.env.NODE_EXTRA_CA_CERTS !== undefined)
    process.env.SLUICE_TEST_REGISTRY_CA = process.env.NODE_EXTRA_CA_CERTS
  delete process.env.NODE_EXTRA_CA_CERTS
  for (const name of ['foundation', 'postgres'])
    if (!existsSync(join(root, 'libs', name, 'dist/index.js'))) build()
  await bundleDependencies()
  const { startTemporaryPostgres } = await import(door.href)
  const directory = process.env.SLUICE_TEST_POSTGRES_BINARIES
  const server = await startTemporaryPostgres({ name: 'jest', binaries: directory ? { directory } : 'auto' })
  globalThis.sluiceTestPostgres = server
  process.env.SLUICE_TEST_POSTGRES_URL = server.url('postgres')
  process.env.SLUICE_TEST_PACKAGE_DIR = realpathSync(mkdtempSync(join(tmpdir(), 'sluice-package-')))
  process.env.SLUICE_CACHE_DIR = join(root, 'node_modules/.cache/sluice')
  // Clusters that tests start leave the default Kafka ports to the developer's own cluster.
  process.env.SLUICE_KAFKA_PORT = '0'
  if (PROGRAMS.every((app) => existsSync(join(root, 'apps', app, 'dist/main.js'))))
    process.env.SLUICE_TEST_CLI ??= await buildPrograms(programsFolder())
}

/** Returns the folder for the programs of cluster tests. Each Jest run has its own, because runs can be concurrent. */
function programsFolder() {
  const folder = join(root, '.sluice/tested', String(process.pid))
  for (const pid of existsSync(dirname(folder)) ? readdirSync(dirname(folder)) : [])
    if (!isAlive(Number(pid))) rmSync(join(dirname(folder), pid), { recursive: true, force: true })
  globalThis.sluiceTestedPrograms = folder
  return folder
}

function isAlive(pid) {
  try {
    return process.kill(pid, 0)
  } catch (error) {
    return error.code === 'EPERM'
  }
}

/** Builds the PostgreSQL library, for test runs that skip `npm test` and its build. */
function build() {
  const compiler = createRequire(import.meta.url).resolve('@typescript/native/package.json')
  execFileSync(process.execPath, [join(dirname(compiler), 'bin/tsc'), '-b', 'libs/postgres'], {
    cwd: root,
    stdio: 'inherit',
  })
}
