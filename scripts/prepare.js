/**
 * Builds the package. npm runs this script before packing and after an install in this folder, which covers installs
 * from a git URL. It also does so for `npm ci` and for the first `npx sluice` in a checkout, neither of which uses the package.
 */
import { spawnSync } from 'node:child_process'
import { realpathSync } from 'node:fs'
import { sep } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const { npm_command: command, INIT_CWD: startedIn = root } = process.env
const isNpxInCheckout = command === 'exec' && `${realpathSync(startedIn)}${sep}`.startsWith(root)

if (command !== 'ci' && !isNpxInCheckout) {
  console.error('building the sluice package …')
  for (const [script, ...options] of [['build.js', '--noCheck', '--packaged'], ['bundle.js']]) {
    const file = fileURLToPath(new URL(script, import.meta.url))
    const { status } = spawnSync(process.execPath, [file, ...options], { stdio: 'inherit' })
    if (status !== 0) process.exit(status ?? 1)
  }
}
