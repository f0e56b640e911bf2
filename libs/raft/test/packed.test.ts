import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterEach, describe, expect, test } from '@jest/globals'
import { freePorts } from '@sluice/foundation'

const run = promisify(execFile)
const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

const PROGRAM = `
import { ReplicatedCounter, ReplicatedMachine, SyncObject } from '@sluice/raft'
const machine = new ReplicatedMachine()
const counter = machine.add('counter', new ReplicatedCounter())
const sync = await SyncObject.open({ self: process.argv[2], others: [], machine })
console.log(await counter.add(5))
await sync.destroy()
`

/** TypeScript checks the two kinds of decorators by different rules. */
const TYPED = `
import { replicated } from '@sluice/raft'
export class Counter {
  value = 0
  @replicated add(by: number): number { return (this.value += by) }
  @replicated({ version: 1, of: 'add' }) addMore(by: number): number { return this.add(by + 1) }
}
`

let directory: string | undefined
afterEach(async () => {
  if (directory !== undefined) await rm(directory, { recursive: true, force: true })
})

describe('the packed library', () => {
  test('installs and runs in an empty folder, from its own files alone', async () => {
    directory = await mkdtemp(join(tmpdir(), 'raft-packed-'))
    const project = join(directory, 'project')
    await mkdir(project)
    const pack = ['pack', '--pack-destination', directory]
    await Promise.all([
      run('npm', [...pack, '--workspace', 'libs/foundation', '--workspace', 'libs/raft'], { cwd: ROOT }),
      // A dependency's publish scripts need its own development tools.
      ...['@exodus/bytes', '@msgpack/msgpack', 'leven'].map((name) =>
        run('npm', [...pack, '--ignore-scripts'], { cwd: join(ROOT, 'node_modules', name) }),
      ),
    ])
    const files = (await readdir(directory)).filter((name) => name.endsWith('.tgz'))
    expect(files).toHaveLength(5)
    await writeFile(join(project, 'package.json'), '{ "private": true, "type": "module" }')
    await writeFile(join(project, 'main.js'), PROGRAM)
    const install = ['install', '--offline', '--no-audit', '--no-fund', ...files.map((name) => `../${name}`)]
    await run('npm', install, { cwd: project })
    const [port] = await freePorts(1)
    const { stdout } = await run('node', ['main.js', `127.0.0.1:${port}`], { cwd: project })
    expect(stdout).toBe('5\n')
    await writeFile(join(project, 'typed.ts'), TYPED)
    const options = ['--noEmit', '--strict', '--skipLibCheck', '--target', 'es2022', '--module', 'nodenext']
    const types = ['--types', 'node', '--typeRoots', join(ROOT, 'node_modules/@types')]
    for (const decorators of [[], ['--experimentalDecorators']])
      await run(
        join(ROOT, 'node_modules/.bin/tsc'),
        ['typed.ts', '--ignoreConfig', ...options, ...types, ...decorators],
        { cwd: project },
      )
    const help = await run('npx', ['--no', 'raft-admin', '--', '--help'], { cwd: project }).catch(
      (error: unknown) => error as { readonly stdout: string; readonly stderr: string },
    )
    expect(help.stdout + help.stderr).toContain('--connect')
  }, 180_000)
})

describe('the entry point', () => {
  test('exports every name that pysyncobj.md promises', async () => {
    const source = join(ROOT, 'libs/raft/src')
    const door = await readFile(join(source, 'index.ts'), 'utf8')
    const exported = new Set<string>()
    for (const file of await readdir(source, { recursive: true }))
      if (file.endsWith('.ts') && !file.startsWith('testing'))
        for (const [, name] of (await readFile(join(source, file), 'utf8')).matchAll(
          /^export (?:abstract )?(?:class|function|const|type|interface) (\w+)/gm,
        ))
          exported.add(name!)
    const docs = await readFile(join(ROOT, 'libs/raft/docs/pysyncobj.md'), 'utf8')
    const promised = docs
      .split('\n')
      .map((line) => line.split('|')[2] ?? '')
      .flatMap((cell) => [...cell.matchAll(/`(\w+)/g)].map(([, name]) => name!))
      .filter((name) => exported.has(name))
    expect(promised.length).toBeGreaterThan(30)
    expect(promised.filter((name) => !new RegExp(`\\b${name}\\b`).test(door))).toEqual([])
  })
})
