/**
 * Compiles every package and bundles the console. Options such as `npm run build -- --force`, and the folders of
 * individual packages, are passed to the compiler.
 *
 * - `--noCheck` skips the type check, which takes most of a first build. The next build without it checks what was skipped.
 * - `--packaged` compiles only the programs of the npm package and their libraries.
 * - `--if-possible` keeps an existing build if the compiler has been removed (`npm prune --omit=dev`).
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { clearInterval, setInterval } from 'node:timers'
import { fileURLToPath } from 'node:url'

const PACKAGED = ['cli', 'broker', 'write-manager', 'read-manager', 'load-balancer']
  .map((name) => `apps/${name}`)
  .concat('libs/bullmq')
const PROGRESS_INTERVAL_MS = 3000

const root = fileURLToPath(new URL('..', import.meta.url))
const compiler = join(root, 'node_modules/@typescript/native/bin/tsc')
const options = process.argv
  .slice(2)
  .filter((option) => option !== '--if-possible')
  .flatMap((option) => (option === '--packaged' ? PACKAGED : option))
const mayKeep = process.argv.includes('--if-possible')
const isBuilt = existsSync(join(root, 'apps/cli/dist/main.js'))

if (existsSync(compiler)) {
  const { default: semver } = await import('semver')
  const { engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  if (semver.satisfies(process.versions.node, engines.node)) {
    await compile()
    if (process.exitCode === 0) {
      const { buildPages } = await import('./build-pages.js')
      await buildPages()
      linkClient()
    }
  } else reject(`Sluice runs on Node ${engines.node}. ${process.execPath} is Node ${process.versions.node}.`)
} else if (!existsSync(join(root, 'node_modules'))) {
  reject('Nothing is installed yet. Install the dependencies first: npm ci')
} else if (!mayKeep || !isBuilt) {
  reject(
    'The compiler is not installed: npm left out the development dependencies. Install them: npm ci --include=dev',
  )
}

async function compile() {
  const projects = options.some((option) => existsSync(join(root, option))) ? [] : ['tsconfig.build.json']
  if (!isBuilt) console.error('compiling Sluice for the first time …')
  const child = spawn(process.execPath, [compiler, '-b', ...projects, ...options], {
    cwd: root,
    stdio: 'inherit',
  })
  const showProgress = () => console.error(`compiling … ${Math.round(process.uptime())} s`)
  const progress = options.includes('--watch') ? undefined : setInterval(showProgress, PROGRESS_INTERVAL_MS)
  const [status] = await once(child, 'exit').finally(() => clearInterval(progress))
  process.exitCode = status ?? 1
}

/** Lets a script in a checkout import `sluice`, as the README does, before `bundle.js` has built the package. */
function linkClient() {
  const entry = join(root, 'dist/libs/client/dist/index.js')
  if (existsSync(entry)) return
  mkdirSync(dirname(entry), { recursive: true })
  writeFileSync(entry, "export * from '@sluice/client'\n")
}

function reject(sentence) {
  console.error(sentence)
  process.exitCode = 1
}
