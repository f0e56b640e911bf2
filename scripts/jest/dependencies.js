/**
 * Bundles the dependencies that consist of hundreds of ES modules. Jest resolves, reads and compiles every module again
 * for each test file, which would take longer than the tests of most files.
 */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const root = fileURLToPath(new URL('../..', import.meta.url))
const FOLDER = join(root, 'node_modules/.cache/jest-dependencies')
const DEPENDENCIES = [
  '@exodus/bytes/encoding-lite.js',
  'jose',
  'kysely',
  'typebox',
  'typebox/compile',
  'typebox/value',
]

/** The entry of Jest's `moduleNameMapper` that replaces each dependency with its bundle. */
export const BUNDLED_DEPENDENCIES = { [`^(${DEPENDENCIES.join('|')})$`]: join(FOLDER, '$1.mjs') }

export async function bundleDependencies() {
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: Object.fromEntries(DEPENDENCIES.map((name) => [name, name])),
    outdir: FOLDER,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    write: false,
    logLevel: 'warning',
  })
  // Each file is replaced atomically, because another Jest run may be reading it.
  for (const { path, contents } of outputFiles) {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(`${path}.${process.pid}`, contents)
    renameSync(`${path}.${process.pid}`, path)
  }
}
