/**
 * Builds the programs that cluster tests start. A test run starts hundreds of short-lived processes, which would spend
 * much of their CPU time compiling the same code. Node 20 can cache the bytecode of a script but not of an ES module, so
 * the npm package's modules are linked into one script, which `jest-program-loader.js` runs.
 */
import { execFileSync } from 'node:child_process'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

export const PROGRAMS = ['cli', 'broker', 'write-manager', 'read-manager', 'load-balancer']

/** Builds the programs in `folder`, and returns the path of the CLI. */
export async function buildPrograms(folder) {
  const bundler = fileURLToPath(new URL('bundle.js', import.meta.url))
  execFileSync(process.execPath, [bundler, folder], { stdio: 'inherit' })
  const shared = join(folder, 'apps/shared/dist')
  writeFileSync(join(shared, 'programs.js'), await linkPrograms(folder))
  copyFileSync(new URL('jest-program-loader.js', import.meta.url), join(shared, 'loader.js'))
  for (const name of PROGRAMS)
    writeFileSync(
      join(folder, entryOf(name)),
      `#!/usr/bin/env node\nimport { runProgram } from '../../shared/dist/loader.js'\nawait runProgram('${name}')\n`,
    )
  return join(folder, entryOf('cli'))
}

function entryOf(name) {
  return `apps/${name}/dist/main.js`
}

/** Returns a CommonJS module, wrapped in a function, that exports each program's main function. */
async function linkPrograms(folder) {
  const members = PROGRAMS.map(
    (name) => `'${name}': async () => (await import('./${entryOf(name)}')).main(),`,
  )
  const { outputFiles } = await build({
    stdin: { contents: `module.exports = { ${members.join('')} }`, resolveDir: folder },
    bundle: true,
    packages: 'external',
    platform: 'node',
    define: { 'import.meta.url': 'moduleUrl' },
    banner: { js: "'use strict';" },
    plugins: [exportMain],
    write: false,
    logLevel: 'warning',
  })
  const body = outputFiles[0].text
    // In Node 20, `import()` fails in a script that was loaded from a code cache.
    .replaceAll(/\bimport\(/g, 'importModule(')
    // A single character outside ASCII would double the size of the source in memory.
    .replaceAll(/[\u0080-\uffff]/g, (text) => `\\u${text.charCodeAt(0).toString(16).padStart(4, '0')}`)
  return `(function (module, require, importModule, moduleUrl) {\n${body}})`
}

/** Moves the statements of each entry point into a function, because a script cannot have a top-level `await`. */
const exportMain = {
  name: 'export-main',
  setup(bundler) {
    bundler.onLoad({ filter: /\/main\.js$/ }, ({ path }) => {
      const [imports, statements] = readFileSync(path, 'utf8').split(/^\/\/ apps\/.+\/main\.js$/m)
      if (statements === undefined) throw new Error(`Cannot find the end of the imports in ${path}.`)
      return { contents: `${imports}export async function main() {${statements}}` }
    })
  },
}
