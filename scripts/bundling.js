/** The build steps that the `sluice` and `@sluice/client` packages share. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

export const root = fileURLToPath(new URL('..', import.meta.url))
export const common = {
  absWorkingDir: root,
  bundle: true,
  platform: 'node',
  target: 'node26',
  legalComments: 'none',
  metafile: true,
  logLevel: 'warning',
}

/** Writes the client library and its types to `dist` (ESM) and `commonjs` in `target`. Returns the bundled files. */
export async function bundleClient(target) {
  const source = 'libs/client/dist'
  const [esm, commonjs] = [join(target, 'dist'), join(target, 'commonjs')]
  const options = {
    ...common,
    entryPoints: [`${source}/index.js`],
    // The client does not need the native addon of `ws`, which would get in the way of users' bundlers.
    define: { 'process.env.WS_NO_BUFFER_UTIL': 'true' },
  }
  const bundles = await Promise.all([
    // Users may rebundle the client as CommonJS, which has no `import.meta`. It requires only built-ins, so any path
    // works.
    build({ ...options, outdir: esm, format: 'esm', banner: requireBanner('process.execPath') }),
    build({ ...options, outdir: commonjs, format: 'cjs' }),
  ])
  markAsCommonJs(commonjs)
  for (const folder of [esm, commonjs]) copyDeclarations(source, folder)
  return inputsOf(bundles)
}

export function inputsOf(bundles) {
  return bundles.flatMap(({ metafile }) => Object.keys(metafile.inputs))
}

export function markAsCommonJs(folder) {
  writeFileSync(join(folder, 'package.json'), '{ "type": "commonjs" }\n')
}

/** Returns a banner that defines `require`, which the CommonJS packages bundled into an ES module need. */
export function requireBanner(base) {
  return { js: `import{createRequire as makeRequire}from'node:module';const require=makeRequire(${base});` }
}

/** Copies a package's type declarations, without their source map references. */
export function copyDeclarations(folder, target, names = /./) {
  for (const file of readdirSync(join(root, folder), { recursive: true })) {
    if (!file.endsWith('.d.ts') || !names.test(file)) continue
    // The compiler leaves the output of a deleted source behind.
    if (!existsSync(join(root, folder.replace('/dist', '/src'), file.replace(/\.d\.ts$/, '.ts')))) continue
    mkdirSync(join(target, file, '..'), { recursive: true })
    const text = readFileSync(join(root, folder, file), 'utf8')
    writeFileSync(join(target, file), text.replace(/\/\/# sourceMappingURL=.*\n?$/, ''))
  }
}

/** Writes the licence of each bundled package to a file in `target`. */
export function writeLicences(target, files) {
  const folders = new Set(
    files.flatMap((file) => /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\//.exec(file)?.[1] ?? []),
  )
  const text = [...folders]
    .sort()
    .map((folder) => {
      const { name, version, license } = packageOf(folder)
      const texts = readdirSync(join(root, folder))
        .filter((file) => /^(licen[cs]e|notice|copying)/i.test(file))
        .map((file) => readFileSync(join(root, folder, file), 'utf8').trim())
      return [`${name} ${version} (${license})`, ...texts].join('\n\n')
    })
    .join(`\n\n${'-'.repeat(80)}\n\n`)
  writeFileSync(join(target, 'THIRD-PARTY-LICENSES.txt'), `${text}\n`)
}

export function packageOf(folder) {
  return JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'))
}
