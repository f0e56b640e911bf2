/** Bundles the pages that the load balancer serves into `apps/console/dist`. */
import { copyFileSync, mkdirSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const root = fileURLToPath(new URL('..', import.meta.url))
const folder = join(root, 'apps/console')
const [sources, out] = [join(folder, 'src'), join(folder, 'dist')]
const swagger = join(
  dirname(createRequire(join(folder, 'package.json')).resolve('@fastify/swagger-ui/package.json')),
  'static',
)

/** @returns the bundled input files relative to the repository root, for collecting their licences */
export async function buildPages() {
  const { metafile } = await build({
    absWorkingDir: folder,
    entryPoints: [
      { in: 'src/main.tsx', out: 'console/console' },
      { in: 'src/console.css', out: 'console/console' },
    ],
    outdir: 'dist',
    bundle: true,
    minify: true,
    format: 'esm',
    target: ['chrome123', 'firefox120', 'safari17.5'],
    legalComments: 'none',
    metafile: true,
    logLevel: 'warning',
  })
  mkdirSync(join(out, 'docs'), { recursive: true })
  copyFileSync(join(sources, 'index.html'), join(out, 'console/index.html'))
  for (const file of ['index.html', 'docs.js'])
    copyFileSync(join(sources, 'docs', file), join(out, 'docs', file))
  for (const file of ['swagger-ui-bundle.js', 'swagger-ui.css'])
    copyFileSync(join(swagger, file), join(out, 'docs', file))
  const bundled = Object.keys(metafile.inputs).map((file) => join(folder, file))
  return [...bundled, join(swagger, 'swagger-ui-bundle.js')].map((file) => relative(root, file))
}
