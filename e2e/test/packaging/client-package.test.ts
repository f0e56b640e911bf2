import { cpSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { beforeAll, expect, test } from '@jest/globals'
import { ROOT } from './documented-code.js'
import { emptyFolder, install, projectWithPackage, run } from './packed-package.js'

const PROGRAM = `
import { execFileSync } from 'node:child_process'
import { Sluice } from '@sluice/client'
import { drained, startTestBroker } from 'sluice/testing'

const broker = await startTestBroker()
const sluice = new Sluice(broker.url)
await sluice.publish('orders', 'imported')
const publish = "const s = new (require('@sluice/client').Sluice)(process.argv[1]); s.publish('orders', 'required').then(() => s.close())"
execFileSync(process.execPath, ['--no-experimental-require-module', '-e', publish, broker.url], { cwd: process.argv[2] })
const texts = []
const working = sluice.work('orders', { group: 'billing' }, (message) => void texts.push(message.text))
await drained(sluice, 'orders', 'billing')
await sluice.close()
await working
await broker.stop()
console.log(texts.sort().join())
`
const TYPED_PROGRAM = `
import { Sluice } from '@sluice/client'

// @ts-expect-error -- a misspelt option
void new Sluice('http://127.0.0.1:8080').publish('orders', 1, { kee: 'a' })

export async function run(pool: object): Promise<void> {
  await using sluice = new Sluice('http://127.0.0.1:8080')
  await using relay = sluice.outbox(pool)
  await using worker = sluice.work('orders', () => undefined)
  await Promise.all([relay.start(), worker])
}
`

let tarball: string
let project: string
let installed: string
beforeAll(async () => {
  project = emptyFolder()
  tarball = path.join(project, (await run(ROOT, process.execPath, 'scripts/pack-client.js', project)).trim())
  await install(project, tarball)
  installed = path.join(project, 'node_modules/@sluice/client')
})

test('the client package installs no other package, and takes less than 5 MB', () => {
  expect(readdirSync(path.join(project, 'node_modules'))).toEqual(['.package-lock.json', '@sluice'])
  const files = readdirSync(installed, { recursive: true, encoding: 'utf8' })
  expect(files.reduce((sum, file) => sum + statSync(path.join(installed, file)).size, 0)).toBeLessThan(5e6)
})

test("it has the full package's client files, and works with its test broker as ESM and as CommonJS", async () => {
  const both = await projectWithPackage()
  for (const folder of ['dist', 'commonjs'])
    await run(
      both,
      'diff',
      '-rq',
      `node_modules/sluice/dist/libs/client/${folder}`,
      path.join(installed, folder),
    )
  cpSync(installed, path.join(both, 'node_modules/@sluice/client'), { recursive: true })
  writeFileSync(path.join(both, 'program.js'), PROGRAM)
  expect(await run(both, process.execPath, 'program.js', project)).toBe('imported,required\n')
})

test('its types compile as ESM and as CommonJS without any other package', async () => {
  const files = ['typed.mts', 'typed.cts']
  for (const file of files) writeFileSync(path.join(project, file), TYPED_PROGRAM)
  const compiler = path.join(ROOT, 'node_modules/@typescript/native/bin/tsc')
  const options = [
    '--noEmit',
    '--strict',
    '--skipDefaultLibCheck',
    '--target',
    'es2022',
    '--module',
    'node16',
  ]
  expect(await run(project, process.execPath, compiler, ...options, ...files)).toBe('')
})

test('publint and arethetypeswrong find no fault in it', async () => {
  expect(await run(ROOT, 'npx', 'publint', 'run', '--strict', tarball)).toContain('All good')
  expect(await run(ROOT, 'npx', 'attw', tarball)).toContain('No problems found')
})
