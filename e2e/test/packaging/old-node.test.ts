import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'

const PROGRAMS = [
  'apps/cli/dist/main.js',
  'apps/broker/dist/main.js',
  'apps/write-manager/dist/main.js',
  'apps/read-manager/dist/main.js',
  'apps/load-balancer/dist/main.js',
  'apps/log-server/dist/main.js',
  'libs/raft/dist/admin/raft-admin.js',
]

/** Makes this Node look like Node 18 to a program: by its version, and by what its `node:zlib` and globals lack. */
const DISGUISE = `
  import { registerHooks } from 'node:module'
  Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '18.20.8' } })
  delete globalThis.File
  registerHooks({
    resolve: (name, context, next) =>
      name === 'node:zlib' ? { url: 'data:text/javascript,export default {}', shortCircuit: true } : next(name, context),
  })
`

test.each(PROGRAMS)('%s says which Node it needs when it is started with an older one', (program) => {
  const { status, stderr } = spawnSync(
    process.execPath,
    [
      '--import',
      `data:text/javascript,${encodeURIComponent(DISGUISE)}`,
      fileURLToPath(new URL(`../../../${program}`, import.meta.url)),
    ],
    { encoding: 'utf8', env: {} },
  )
  expect(stderr).toBe(`Sluice requires Node 26.12 or later. ${process.execPath} is Node 18.20.8.\n`)
  expect(status).toBe(1)
})
