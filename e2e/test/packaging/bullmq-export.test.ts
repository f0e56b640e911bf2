import { existsSync, symlinkSync } from 'node:fs'
import path from 'node:path'
import { expect, test } from '@jest/globals'
import { ROOT } from './documented-code.js'
import { projectWithPackage, run } from './packed-package.js'

const PROGRAM = `
  const show = (loading) => loading.then(({ sluiceBackend }) => typeof sluiceBackend, ({ message }) => message)
  console.log(typeof require('sluice').Sluice)
  show(Promise.resolve().then(() => LOAD('sluice/bullmq'))).then(console.log)`

test('the package works without bullmq, and both formats of the backend say what to install', async () => {
  const project = await projectWithPackage()
  const bullmq = path.join(project, 'node_modules/bullmq')
  const outputOf = (load: string) =>
    run(project, process.execPath, '--no-experimental-require-module', '-e', PROGRAM.replace('LOAD', load))
  expect(existsSync(bullmq)).toBe(false)
  for (const load of ['import', 'require'])
    expect(await outputOf(load)).toMatch(/^function\n.*npm install bullmq@6/)
  symlinkSync(path.join(ROOT, 'node_modules/bullmq'), bullmq)
  for (const load of ['import', 'require']) expect(await outputOf(load)).toBe('function\nfunction\n')
}, 600_000)
