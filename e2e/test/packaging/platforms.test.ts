/**
 * Installs the package as npm would on Alpine and on Windows, and runs it on this machine's Node. The native modules of those
 * installs cannot be loaded here, and no program is on the PATH.
 */
import { spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { LocalCluster } from '../../src/index.js'
import { emptyFolder, install, packedTarball } from './packed-package.js'

const CLI = 'node_modules/sluice/bin/sluice.js'
/** Makes this Node look like that of Windows: by its name, without user ids, and without the fsync of a directory. */
const AS_WINDOWS = `
  import { open } from 'node:fs/promises'
  Object.defineProperty(process, 'platform', { value: 'win32' })
  for (const name of ['getuid', 'geteuid', 'getgid', 'getegid']) delete process[name]
  const handle = await open('.')
  const { sync } = handle
  Object.getPrototypeOf(handle).sync = async function () {
    if ((await this.stat()).isDirectory()) throw new Error('EPERM: operation not permitted, fsync')
    await sync.call(this)
  }
  await handle.close()
`
const PROGRAM = `
  import { Sluice } from 'sluice'
  const sluice = new Sluice(process.env.SLUICE_URL)
  await sluice.publish(process.argv[2], 'three')
  await sluice.close()
`

let cluster: LocalCluster
beforeAll(async () => {
  cluster = await LocalCluster.start({ single: true })
})
afterAll(() => cluster.destroy())

describe.each([
  {
    name: 'Alpine',
    flags: ['--os=linux', '--libc=musl'],
    native: 'musl',
    preload: '',
    remedy: 'install it again on this system',
  },
  { name: 'Windows', flags: ['--os=win32'], native: 'msvc', preload: AS_WINDOWS, remedy: 'WSL 2' },
])('an install for $name', ({ name, flags, native, preload, remedy }) => {
  let project: string
  beforeAll(async () => {
    project = emptyFolder()
    await install(project, await packedTarball(), '--ignore-scripts', ...flags)
    writeFileSync(path.join(project, 'preload.js'), preload)
  })

  function node(...args: readonly string[]): SpawnSyncReturns<string> {
    const env = { PATH: project, HOME: project, SLUICE_URL: `http://127.0.0.1:${cluster.port}` }
    return spawnSync(process.execPath, ['--import', path.join(project, 'preload.js'), ...args], {
      cwd: project,
      env,
      encoding: 'utf8',
      timeout: 60_000,
    })
  }

  test('runs the client and the remote commands without its native modules', () => {
    expect(readdirSync(path.join(project, 'node_modules/@node-rs'))).toEqual([
      'crc32',
      expect.stringContaining(native),
    ])
    writeFileSync(path.join(project, 'lines.txt'), 'one\r\ntwo\r\n')
    writeFileSync(path.join(project, 'program.js'), PROGRAM)
    for (const [command, output] of [
      [`${CLI} topic create ${name} --partitions 1`, name],
      [`${CLI} produce ${name} --file lines.txt`, ''],
      [`program.js ${name}`, ''],
      [`${CLI} consume ${name} --count 3`, 'one\ntwo\nthree\n'],
      [`${CLI} backup saved`, 'Backed up'],
      [`${CLI} restore saved --check`, 'is intact'],
    ] as const) {
      const { status, stdout, stderr } = node(...command.split(' '))
      expect({ command, status, stdout, stderr }).toEqual({
        command,
        status: 0,
        stdout: expect.stringContaining(output),
        stderr: expect.any(String),
      })
    }
  })

  test.each(['start', 'run broker', 'restore saved'])(
    'rejects `sluice %s` with the remedy, and creates no data',
    (command) => {
      const { status, stdout, stderr } = node(CLI, ...command.split(' '))
      expect(stdout + stderr).toContain(remedy)
      expect([status, existsSync(path.join(project, '.sluice'))]).toEqual([1, false])
    },
  )
})
