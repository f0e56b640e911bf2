#!/usr/bin/env node
// Entry point of `sluice`. It is not compiled, because npm links a command only if its file exists at install time.
import { existsSync } from 'node:fs'

const program = new URL('../dist/main.js', import.meta.url)
if (existsSync(program)) {
  await import(program)
} else {
  console.error('sluice is not built yet. Run npm run build in the repository root.')
  process.exitCode = 1
}
