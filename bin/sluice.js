#!/usr/bin/env node
// Entry point of `sluice` in the published package. In the repository, `npx sluice` also starts this file, and must run
// the current build instead of a packaged one that may be missing or old.
import { existsSync } from 'node:fs'

const workspace = new URL('../apps/cli/bin/sluice.js', import.meta.url)
if (existsSync(workspace)) {
  if (!existsSync(new URL('../apps/cli/dist/main.js', import.meta.url))) await build()
  await import(workspace)
} else await import(new URL('../dist/apps/cli/dist/main.js', import.meta.url))

/** Compiles here, because npx hides the output of `scripts/prepare.js`. Only the command writes to stdout. */
async function build() {
  const { spawnSync } = await import('node:child_process')
  const { fileURLToPath } = await import('node:url')
  const script = fileURLToPath(new URL('../scripts/build.js', import.meta.url))
  const { status } = spawnSync(process.execPath, [script, '--noCheck', '--packaged'], {
    stdio: ['ignore', 2, 2],
  })
  if (status !== 0) process.exit(status ?? 1)
}
