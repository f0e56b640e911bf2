/**
 * Builds the contents of the npm package in `dist/`, or in the folder given as an argument. Every program and the
 * client library is bundled with its dependencies. Only packages with native code remain dependencies in
 * `package.json`.
 *
 * The output mirrors the repository's layout, because programs find each other and the migrations by relative paths.
 */
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, posix, resolve } from 'node:path'
import { build } from 'esbuild'
import { buildPages } from './build-pages.js'
import { bundleBackend } from './bundle-backend.js'
import {
  bundleClient,
  common,
  copyDeclarations,
  inputsOf,
  markAsCommonJs,
  packageOf,
  requireBanner,
  root,
  writeLicences,
} from './bundling.js'

const out = resolve(root, process.argv[2] ?? 'dist')
const programs = ['cli', 'broker', 'write-manager', 'read-manager', 'load-balancer'].map(
  (name) => `apps/${name}/dist/main`,
)

/**
 * Optional dependencies of ws, pg and Fastify that Sluice never uses. If bundled, every process would parse them at
 * startup.
 */
const NEVER_LOADED = [
  'bufferutil',
  'pg-native',
  '@fastify/ajv-compiler',
  '@fastify/fast-json-stringify-compiler',
  'light-my-request',
]

const testBroker = 'apps/cli/dist/test-broker'
const testBrokerForRequire = 'apps/cli/commonjs/test-broker'

rmSync(out, { recursive: true, force: true })
const [clientFiles, ...bundles] = await Promise.all([
  bundleClient(join(out, 'libs/client')),
  build({
    ...common,
    entryPoints: Object.fromEntries([...programs, `${testBroker}/main`].map((path) => [path, `${path}.js`])),
    outdir: out,
    splitting: true,
    chunkNames: 'apps/shared/dist/[name]-[hash]',
    format: 'esm',
    external: [...Object.keys(packageOf('.').dependencies), ...NEVER_LOADED],
    banner: requireBanner('import.meta.url'),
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
markAsCommonJs(join(out, testBrokerForRequire))
await bundleBackend(join(out, 'libs/bullmq'))

cpSync(join(root, 'migrations'), join(out, 'migrations'), { recursive: true })
cpSync(join(root, '.env.example'), join(out, '.env.example'))
const pageFiles = await buildPages()
for (const pages of ['console', 'docs'])
  cpSync(join(root, 'apps/console/dist', pages), join(out, 'apps/console/dist', pages), { recursive: true })
for (const [target, client] of [
  [testBroker, 'libs/client/dist'],
  [testBrokerForRequire, 'libs/client/commonjs'],
]) {
  copyDeclarations(testBroker, join(out, target), /^(index|test-broker-error)\./)
  // The name of a workspace does not resolve in the installed package.
  const index = join(out, target, 'index.d.ts')
  const clientTesting = posix.relative(target, `${client}/testing/index.js`)
  writeFileSync(index, readFileSync(index, 'utf8').replace('@sluice/client/testing', clientTesting))
}
writeLicences(out, [...clientFiles, ...inputsOf(bundles), ...pageFiles])
