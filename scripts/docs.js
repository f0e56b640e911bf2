/** Builds the manual as a static site in `site/dist`, after installing the site's own packages. `--serve` then serves it. */
import { execSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { parseArgs } from 'node:util'

const site = new URL('../site/', import.meta.url)
const { values } = parseArgs({
  options: { serve: { type: 'boolean' }, port: { type: 'string', default: '4173' } },
})
const port = Number(values.port)
if (!/^\d+$/.test(values.port) || port > 65_535) {
  console.error(`--port must be a number from 0 to 65535, not "${values.port}".`)
  process.exit(2)
}

const modifiedAt = (file) => statSync(new URL(file, site), { throwIfNoEntry: false })?.mtimeMs ?? 0
if (modifiedAt('package-lock.json') > modifiedAt('node_modules/.package-lock.json'))
  execSync('npm ci --prefer-offline --prefix .', { cwd: site, stdio: 'inherit' })

const { buildSite, serveSite } = await import(new URL('site.js', site).href)
await buildSite()
if (values.serve) console.log(`Serving the manual at ${await serveSite(port)} until you press Ctrl-C.`)
else console.log('The site is in site/dist. To read it, run: npm run docs -- --serve')
