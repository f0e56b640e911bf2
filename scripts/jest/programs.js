/**
 * Builds the programs that cluster tests start. A test run starts hundreds of short-lived processes, which would spend
 * much of their CPU time compiling the same code. The npm package's modules are therefore linked into one script, whose
 * bytecode is cached, and which `program-loader.js` runs.
 */
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

export const SERVICES = ['broker', 'write-manager', 'read-manager', 'load-balancer']
export const PROGRAMS = ['cli', ...SERVICES]

/** Builds the programs in `folder`, and returns the path of the CLI. */
export async function buildPrograms(folder) {
  const bundler = fileURLToPath(new URL('../bundle.js', import.meta.url))
  execFileSync(process.execPath, [bundler, folder], { stdio: 'inherit' })
  await linkPrograms(folder, PROGRAMS, { packages: 'external' })
  return join(folder, entryOf('cli'))
}

/** Links programs into one script, and makes their entry points run it. `options` are passed to esbuild. */
export async function linkPrograms(folder, names, options) {
  const shared = join(folder, 'apps/shared/dist')
  mkdirSync(shared, { recursive: true })
  writeFileSync(join(shared, 'programs.js'), await scriptOf(folder, names, options))
  copyFileSync(new URL('program-loader.js', import.meta.url), join(shared, 'loader.js'))
  for (const name of names)
    writeFileSync(
      join(folder, entryOf(name)),
      `#!/usr/bin/env node\nimport { runProgram } from '../../shared/dist/loader.js'\nawait runProgram('${name}')\n`,
    )
}

function entryOf(name) {
  return `apps/${name}/dist/main.js`
}

/** Returns a CommonJS module, wrapped in a function, that exports each program's main function. */
async function scriptOf(folder, names, options) {
  const members = names.map((name) => `'${name}': async () => (await import('./${entryOf(name)}')).main(),`)
  const { outputFiles } = await build({
    stdin: { contents: `module.exports = { ${members.join('')} }`, resolveDir: folder },
    bundle: true,
    platform: 'node',
    define: { 'import.meta.url': 'moduleUrl' },
    banner: { js: "'use strict';" },
    plugins: [exportMain],
    write: false,
    logLevel: 'warning',
    ...options,
  })
  const body = outputFiles[0].text
    // A single process saves memory with frequent garbage collection, which would take a third of its CPU time in tests.
    .replace(/--heap-growing-percent=\d+(?= --expose-gc)/, '--heap-growing-percent=120')
    // A script has no `import()` of its own.
    .replaceAll(/\bimport\(/g, 'importModule(')
    // A single character outside ASCII would double the size of the source in memory.
    .replaceAll(/[\u0080-\uffff]/g, (text) => `\\u${text.charCodeAt(0).toString(16).padStart(4, '0')}`)
  return `(function (module, require, importModule, moduleUrl) {\n${body}})`
}

/** Moves the statements of each entry point into a function, because a script cannot have a top-level `await`. */
const exportMain = {
  name: 'export-main',
  setup(bundler) {
    bundler.onLoad({ filter: /\/apps\/[^/]+\/dist\/main\.js$/ }, ({ path }) => {
      const source = readFileSync(path, 'utf8')
      const [imports] = /[^]*^import [^;]*;$/m.exec(source)
      return { contents: `${imports}\nexport async function main() {${source.slice(imports.length)}}` }
    })
  },
}
