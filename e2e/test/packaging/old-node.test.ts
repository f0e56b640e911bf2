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

function runAfter(preload: string, program: string): { status: number | null; stderr: string } {
  const file = fileURLToPath(new URL(`../../../${program}`, import.meta.url))
  const args = ['--import', `data:text/javascript,${encodeURIComponent(preload)}`, file]
  return spawnSync(process.execPath, args, { encoding: 'utf8', env: {} })
}

test.each(PROGRAMS)('%s says which Node it needs when it is started with an older one', (program) => {
  expect(runAfter(DISGUISE, program)).toMatchObject({
    status: 1,
    stderr: `Sluice requires Node 26.12 or later. ${process.execPath} is Node 18.20.8.\n`,
  })
})

test('a broker does not start on a Node that was built without Temporal', () => {
  expect(runAfter('delete globalThis.Temporal', 'apps/broker/dist/main.js')).toMatchObject({
    status: 1,
    stderr: `Sluice requires Temporal, which ${process.execPath} lacks. Use an official build of Node.\n`,
  })
})
