/**
 * Builds the contents of the npm package in `dist/`, or in the folder given as an argument. Every program and the
 * client library is bundled with its dependencies. Only packages with native code or a WebAssembly file
 * remain dependencies in `package.json`.
 *
 * The output mirrors the repository's layout, because programs find each other and the migrations by relative paths.
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { buildPages } from './build-pages.js'

const root = fileURLToPath(new URL('..', import.meta.url))
const out = resolve(root, process.argv[2] ?? 'dist')
const programs = ['cli', 'broker', 'write-manager', 'read-manager', 'load-balancer'].map(
  (name) => `apps/${name}/dist/main`,
)

/**
 * Optional dependencies of pg and Fastify that Sluice never uses. If bundled, every process would parse them at
 * startup.
 */
const NEVER_LOADED = [
  'pg-native',
  '@fastify/ajv-compiler',
  '@fastify/fast-json-stringify-compiler',
  'light-my-request',
]

const client = 'libs/client/dist'
const clientForRequire = 'libs/client/commonjs'
const testBroker = 'apps/cli/dist/test-broker'
const testBrokerForRequire = 'apps/cli/commonjs/test-broker'
const common = {
  absWorkingDir: root,
  bundle: true,
  platform: 'node',
  target: 'node20.19',
  legalComments: 'none',
  metafile: true,
  logLevel: 'warning',
}
const clientOptions = {
  ...common,
  entryPoints: [`${client}/index.js`],
  // The client does not need the native addon of `ws`, which would get in the way of users' bundlers.
  define: { 'process.env.WS_NO_BUFFER_UTIL': 'true' },
}

rmSync(out, { recursive: true, force: true })
const bundles = await Promise.all([
  build({
    ...common,
    entryPoints: Object.fromEntries([...programs, `${testBroker}/main`].map((path) => [path, `${path}.js`])),
    outdir: out,
    splitting: true,
    chunkNames: 'apps/shared/dist/[name]-[hash]',
    format: 'esm',
    external: [...Object.keys(packageOf('.').dependencies), 'bufferutil', ...NEVER_LOADED],
    banner: requireBanner('import.meta.url'),
  }),
  build({
    ...clientOptions,
    outdir: join(out, client),
    format: 'esm',
    // Users may rebundle the client as CommonJS, which has no `import.meta`. It requires only built-ins, so any path
    // works.
    banner: requireBanner('process.execPath'),
  }),
  build({
    ...clientOptions,
    outdir: join(out, clientForRequire),
    format: 'cjs',
  }),
  build({ ...common, entryPoints: [`${testBroker}/index.js`], outdir: join(out, testBroker), format: 'esm' }),
  build({
    ...common,
    entryPoints: [`${testBroker}/index.js`],
    outdir: join(out, testBrokerForRequire),
    format: 'cjs',
    define: { 'import.meta.url': 'ownUrl' },
    banner: { js: "'use strict';const ownUrl=require('node:url').pathToFileURL(__filename).href;" },
  }),
])
for (const folder of [clientForRequire, testBrokerForRequire])
  writeFileSync(join(out, folder, 'package.json'), '{ "type": "commonjs" }\n')

cpSync(join(root, 'migrations'), join(out, 'migrations'), { recursive: true })
cpSync(join(root, '.env.example'), join(out, '.env.example'))
const pageFiles = await buildPages()
for (const pages of ['console', 'docs'])
  cpSync(join(root, 'apps/console/dist', pages), join(out, 'apps/console/dist', pages), { recursive: true })
for (const target of [client, clientForRequire]) copyDeclarations(client, target)
for (const target of [testBroker, testBrokerForRequire])
  copyDeclarations(testBroker, target, /^(index|test-broker-error)\./)
writeFileSync(
  join(out, 'THIRD-PARTY-LICENSES.txt'),
  licences([...bundles.flatMap(({ metafile }) => Object.keys(metafile.inputs)), ...pageFiles]),
)

/** Returns a banner that defines `require`, which the CommonJS packages bundled into an ES module need. */
function requireBanner(base) {
  return { js: `import{createRequire as makeRequire}from'node:module';const require=makeRequire(${base});` }
}

/** Copies a package's type declarations, without their source map references. */
function copyDeclarations(folder, target, names = /./) {
  for (const file of readdirSync(join(root, folder), { recursive: true })) {
    if (!file.endsWith('.d.ts') || !names.test(file)) continue
    // The compiler leaves the output of a deleted source behind.
    if (!existsSync(join(root, folder.replace('/dist', '/src'), file.replace(/\.d\.ts$/, '.ts')))) continue
    mkdirSync(join(out, target, file, '..'), { recursive: true })
    const text = readFileSync(join(root, folder, file), 'utf8')
    writeFileSync(join(out, target, file), text.replace(/\/\/# sourceMappingURL=.*\n?$/, ''))
  }
}

/** Collects the licence of each bundled package. */
function licences(files) {
  const folders = new Set(
    files.flatMap((file) => /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\//.exec(file)?.[1] ?? []),
  )
  return [...folders]
    .sort()
    .map((folder) => {
      const { name, version, license } = packageOf(folder)
      const texts = readdirSync(join(root, folder))
        .filter((file) => /^(licen[cs]e|notice|copying)/i.test(file))
        .map((file) => readFileSync(join(root, folder, file), 'utf8').trim())
      return [`${name} ${version} (${license})`, ...texts].join('\n\n')
    })
    .join(`\n\n${'-'.repeat(80)}\n\n`)
    .concat('\n')
}

function packageOf(folder) {
  return JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'))
}
