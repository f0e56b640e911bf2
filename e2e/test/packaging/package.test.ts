import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { beforeAll, expect, test } from '@jest/globals'
import { buildSync } from 'esbuild'
import { freePort } from '../../src/harness/free-port.js'
import { ROOT } from './documented-code.js'
import { packedTarball, projectWithPackage, run } from './packed-package.js'

const PROGRAM = `
import { Sluice } from 'sluice'

const sluice = new Sluice(process.env.SLUICE_URL)
await sluice.publish('orders', { id: 7 }, { key: 'customer-7' })
for await (const message of sluice.subscribe('orders', { follow: false })) {
  console.log(message.key, message.json())
}
await sluice.close()
`
const TYPED_PROGRAM = `
import { type Message, Sluice, SluiceError } from 'sluice'

const sluice = new Sluice('http://127.0.0.1:8080', { onRetry: (error: SluiceError) => { error.code satisfies string } })
const read = async (message: Message): Promise<number> => message.json<{ id: number }>().id
await sluice.work('orders', { group: 'billing', concurrency: 16 }, async (message) => { await read(message) })
// @ts-expect-error -- a misspelt option
await sluice.publish('orders', 1, { kee: 'a' })
`
const COMMONJS_PROGRAM = `
const { Sluice } = require('sluice')

async function roundTrip(topic) {
  const sluice = new Sluice(process.env.SLUICE_URL)
  await sluice.publish(topic, 'hello')
  const texts = []
  for await (const message of sluice.subscribe(topic, { follow: false })) texts.push(message.text)
  await sluice.close()
  return texts.join()
}
`

let tarball: string
let project: string
beforeAll(async () => {
  tarball = await packedTarball()
  project = await projectWithPackage()
})

test('the packed package runs a cluster and a program', async () => {
  const project = await projectWithPackage()
  // The settings of the program that shares the folder.
  writeFileSync(path.join(project, '.env'), 'DATABASE_URL=mysql://127.0.0.1:1/shop\nBROKER_PORT=1883\n')
  expect(await run(project, 'npx', 'sluice', '--help')).toContain('start')

  const port = await freePort(101)
  const [first, last] = [port + 1, port + 100]
  const url = `http://127.0.0.1:${port}`
  const cluster = spawn(
    'npx',
    ['sluice', 'start', '--port', String(port), '--inner-ports', `${first}-${last}`],
    {
      cwd: project,
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  )
  const ended = once(cluster, 'exit')
  let said = ''
  for await (const text of cluster.stdout.setEncoding('utf8') as AsyncIterable<string>) {
    said += text
    if (said.includes(`ready: ${url}`)) break
  }
  // A failed start is reported here, because the failure of the stop would hide it.
  expect(said).toContain(`ready: ${url}`)
  try {
    expect(said).toContain('npx sluice start restarts the cluster')
    const { processes } = JSON.parse(readFileSync(path.join(project, '.sluice/cluster.json'), 'utf8'))
    const outside = (processes as { kind: string; port: number }[]).filter(
      ({ port }) => !(port >= first && port <= last),
    )
    expect(outside.map(({ kind }) => kind).sort()).toEqual(['load-balancer', 'supervisor'])
    expect(readFileSync(path.join(project, '.sluice/.gitignore'), 'utf8')).toMatch(/^\*$/m)
    writeFileSync(path.join(project, 'program.js'), PROGRAM)
    expect(await run(project, 'env', `SLUICE_URL=${url}`, process.execPath, 'program.js')).toBe(
      'customer-7 { id: 7 }\n',
    )
    const node = (...args: string[]): Promise<string> =>
      run(project, 'env', `SLUICE_URL=${url}`, process.execPath, ...args)

    writeFileSync(
      path.join(project, 'program.cjs'),
      `${COMMONJS_PROGRAM}roundTrip(process.argv[2]).then(console.log)`,
    )
    expect(await node('program.cjs', 'required')).toBe('hello\n')

    writeFileSync(
      path.join(project, 'imports.js'),
      readFileSync(path.join(project, 'program.cjs'), 'utf8').replace(
        /const (.*) = require\('sluice'\)/,
        "import $1 from 'sluice'",
      ),
    )
    for (const [entry, format, outfile] of [
      ['program.cjs', 'cjs', 'a.cjs'],
      ['imports.js', 'cjs', 'b.cjs'],
      ['imports.js', 'esm', 'c.mjs'],
    ] as const) {
      buildSync({
        absWorkingDir: project,
        entryPoints: [entry],
        bundle: true,
        platform: 'node',
        format,
        outfile,
      })
      expect({ outfile, output: await node(outfile, outfile) }).toEqual({ outfile, output: 'hello\n' })
    }

    writeFileSync(
      path.join(project, 'sluice.test.cjs'),
      `${COMMONJS_PROGRAM}test('round trip', async () => expect(await roundTrip('jest')).toBe('hello'))`,
    )
    expect(JSON.parse(await node(path.join(ROOT, 'node_modules/jest/bin/jest.js'), '--json'))).toMatchObject({
      numPassedTests: 1,
      success: true,
    })
  } finally {
    await run(project, 'npx', 'sluice', 'stop')
    await ended
  }
})

test('an ES module compiles with `module: nodenext`', async () => {
  writeFileSync(path.join(project, 'typed.ts'), TYPED_PROGRAM)
  const compiler = path.join(ROOT, 'node_modules/@typescript/native/bin/tsc')
  const options = [
    '--noEmit',
    '--strict',
    '--skipDefaultLibCheck',
    '--target',
    'es2022',
    '--module',
    'nodenext',
    '--types',
    '',
  ]
  expect(await run(project, process.execPath, compiler, ...options, 'typed.ts')).toBe('')
})

test('`require` and `import` give the same classes, so that `instanceof` works across both', async () => {
  const script =
    "import('sluice').then((imported) => console.log(imported.SluiceError === require('sluice').SluiceError))"
  writeFileSync(path.join(project, 'both.cjs'), script)
  expect(await run(project, process.execPath, 'both.cjs')).toBe('true\n')
})

test.each(['commonjs', 'node16'])('a CommonJS program compiles with `module: %s`', async (module) => {
  writeFileSync(path.join(project, 'typed.cts'), TYPED_PROGRAM.replaceAll(/^await /gm, 'void '))
  const compiler = path.join(ROOT, 'node_modules/typescript/bin/tsc6')
  const options = ['--noEmit', '--strict', '--skipDefaultLibCheck', '--target', 'es2022', '--module', module]
  expect(await run(project, process.execPath, compiler, ...options, 'typed.cts')).toBe('')
})

test('publint and arethetypeswrong find no fault in the tarball', async () => {
  expect(await run(ROOT, 'npx', 'publint', 'run', '--strict', tarball)).toContain('All good')
  expect(await run(ROOT, 'npx', 'attw', tarball)).toContain('No problems found')
})

test('every link of the installed README leads to an installed file', () => {
  const installed = path.join(project, 'node_modules/sluice')
  const links = [
    ...readFileSync(path.join(installed, 'README.md'), 'utf8').matchAll(/\]\((?!https?:)([^)#]+)/g),
  ].map(([, link]) => link!)
  expect(links).toContain('docs/guides/client.md')
  expect(links.filter((link) => !existsSync(path.join(installed, link)))).toEqual([])
})
