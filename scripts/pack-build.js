/**
 * Archives the compiled output of a commit, for the tests that run two versions in one cluster:
 *
 *     node scripts/pack-build.js <commit> e2e/fixtures/sluice-<its version>.tgz
 *
 * The archive holds only Sluice's code and migrations, without source maps or types. Dependencies come from
 * node_modules. It also holds the Python client, with its tests and the files that they read.
 * The output is reproducible: the same commit gives the same bytes.
 */
import {
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { checkOut, compile, pack, SERVICE_PROJECTS } from './release-checkout.js'

const [commit, target] = process.argv.slice(2)
if (commit === undefined || target === undefined) {
  console.error('usage: node scripts/pack-build.js <commit> <archive.tgz>')
  process.exit(2)
}
const work = mkdtempSync(join(tmpdir(), 'sluice-pack-'))
try {
  const sources = join(work, 'sources')
  const packed = join(work, 'packed')
  checkOut(commit, sources)
  // The client library exists from version 0.3.0 on, and the BullMQ backend from 0.9.0 on.
  const libraries = ['libs/client', 'libs/bullmq'].filter((folder) => existsSync(join(sources, folder)))
  compile(sources, [...SERVICE_PROJECTS, ...libraries])
  collect(sources, packed)
  pack(packed, resolve(target))
} finally {
  rmSync(work, { recursive: true, force: true })
}

function collect(sources, into) {
  cpSync(join(sources, 'migrations'), join(into, 'migrations'), { recursive: true })
  for (const file of readdirSync(sources, { recursive: true, encoding: 'utf8' })) {
    if (!/^(libs|apps)\/[^/]+\/dist\/(?!testing\/).*\.js$/.test(file)) continue
    if (!lstatSync(join(sources, file)).isFile()) continue
    const text = readFileSync(join(sources, file), 'utf8').replace(/^\/\/# sourceMappingURL=.*\n?/m, '')
    mkdirSync(dirname(join(into, file)), { recursive: true })
    writeFileSync(join(into, file), text)
    const manifest = join(...file.split('/').slice(0, 2), 'package.json')
    cpSync(join(sources, manifest), join(into, manifest))
  }
  cpSync(join(sources, 'package.json'), join(into, 'package.json'))
  // Versions before 0.6.0 have no Python client.
  if (existsSync(join(sources, 'clients/python')))
    for (const part of ['clients/python', 'docs/openapi.json', 'libs/contracts/test/job-ids.json'])
      if (existsSync(join(sources, part))) cpSync(join(sources, part), join(into, part), { recursive: true })
}
