/**
 * Has a release's own `sluice` command start a cluster, and take each kind of backup that it supports, for the test that
 * restores them. Build the current version first.
 *
 *     node scripts/pack-backups.js <version>
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { linkReleasedLibraries } from '../e2e/dist/harness/drivers/packages.js'
import { LocalCluster } from '../e2e/dist/harness/local-cluster.js'
import { RELEASES } from '../e2e/dist/harness/mixed/build.js'
import { archiveOf, backupKindsOf, writeContents } from '../e2e/dist/harness/mixed/released-backups.js'
import { checkOut, compile, pack, SERVICE_PROJECTS } from './release-checkout.js'

const release = RELEASES.find(({ version }) => version === process.argv[2])
if (release === undefined || backupKindsOf(release).length === 0) {
  console.error('usage: node scripts/pack-backups.js <a released version from 0.3.0 on>')
  process.exit(2)
}
const work = mkdtempSync(join(tmpdir(), 'sluice-pack-'))
let cluster
try {
  const [sources, backups] = [join(work, 'sources'), join(work, 'backups')]
  mkdirSync(backups)
  await linkReleasedLibraries(sources)
  checkOut(release.commit, sources)
  compile(sources, [...SERVICE_PROJECTS, 'apps/cli'])
  const program = join(sources, 'apps/cli/dist/main.js')
  cluster = await LocalCluster.start({ program })
  await writeContents(cluster.api, release)
  for (const kind of backupKindsOf(release)) {
    const options = kind === 'online' ? ['--url', `http://127.0.0.1:${cluster.port}`] : []
    execFileSync(process.execPath, [program, 'backup', ...options, join(backups, kind)], {
      env: { PATH: process.env.PATH, SLUICE_DATA_DIR: cluster.dataDirectory },
      stdio: 'inherit',
    })
  }
  pack(backups, archiveOf(release))
} finally {
  await cluster?.destroy()
  rmSync(work, { recursive: true, force: true })
}
