/** Bundles `sluice/bullmq` and its preload, which import the package's client library instead of containing a copy. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { common, copyDeclarations, markAsCommonJs, root } from './bundling.js'

const SOURCE = 'libs/bullmq/dist'
const FORMATS = [
  { folder: 'dist', format: 'esm', js: "import checkPeer from '../peer-check.cjs';checkPeer();" },
  { folder: 'commonjs', format: 'cjs', js: "'use strict';require('../peer-check.cjs')();" },
]

export async function bundleBackend(target) {
  for (const { folder, format, js } of FORMATS) {
    const outdir = join(target, folder)
    await build({
      ...common,
      entryPoints: [`${SOURCE}/index.js`],
      outdir,
      format,
      banner: { js },
      external: ['@sluice/client'],
    })
    copyDeclarations(SOURCE, outdir, /^(index|sluice-backend|topic-name)\./)
    for (const name of ['index.js', 'sluice-backend.d.ts'])
      linkClient(join(outdir, name), `../../client/${folder}/index.js`)
  }
  await bundlePreload(join(target, 'commonjs'))
  markAsCommonJs(join(target, 'commonjs'))
  copyFileSync(join(root, 'libs/bullmq/peer-check.cjs'), join(target, 'peer-check.cjs'))
}

/**
 * Bundles `sluice/bullmq/register`, and the backend that it loads on first use. Both are CommonJS, which `--import` and
 * `--require` accept alike. They have no peer check, because the only BullMQ 6 can be that of a dependency.
 */
async function bundlePreload(outdir) {
  const backend = 'switching/configured-backend.js'
  await build({
    ...common,
    entryPoints: [`${SOURCE}/register.js`, `${SOURCE}/${backend}`],
    outdir,
    format: 'cjs',
    define: { 'import.meta.url': '__filename' },
    external: ['@sluice/client'],
  })
  copyDeclarations(SOURCE, outdir, /^register\./)
  linkClient(join(outdir, backend), '../../../client/commonjs/index.js')
}

/** Replaces the name of the client's workspace, which does not resolve in the installed package. */
function linkClient(file, path) {
  writeFileSync(file, readFileSync(file, 'utf8').replaceAll('@sluice/client', path))
}
