/** Bundles `sluice/bullmq`, which imports the package's client library instead of containing a copy. */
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
    // The name of a workspace does not resolve in the installed package.
    for (const file of ['index.js', 'sluice-backend.d.ts'].map((name) => join(outdir, name)))
      writeFileSync(
        file,
        readFileSync(file, 'utf8').replaceAll('@sluice/client', `../../client/${folder}/index.js`),
      )
  }
  markAsCommonJs(join(target, 'commonjs'))
  copyFileSync(join(root, 'libs/bullmq/peer-check.cjs'), join(target, 'peer-check.cjs'))
}
