import { cpSync, existsSync, mkdtempSync, readdirSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { ROOT, textOf } from '../packaging/documented-code.js'
import { expectIntendedBreaks } from '../upgrade/intended-breaks.js'
import { releasedSources } from '../upgrade/released-sources.js'
import { followGuide, GUIDE, guideExamplesOf, PURCHASES } from './guide-examples.js'
import { CLIENT, Programs, PYTHON } from './python.js'

const { version } = JSON.parse(textOf('package.json')) as { version: string }
const WHEEL = `sluice_client-${version}-py3-none-any.whl`
const PIP = [PYTHON, '-m', 'pip', '--disable-pip-version-check', '--no-cache-dir']
const OFFLINE = ['--no-index', '--no-build-isolation']

const breaks = expectIntendedBreaks('python-types')
const released = releasedSources([GUIDE])
const closers = new Closers()
const programs = new Programs()
let cwd: string
/** The Python of an environment that has only the wheel, and the folder of its packages. */
let isolated: string
let packages: string

const run = (...command: string[]): Promise<string> => programs.run(command, { cwd, env: { PYTHONPATH: '' } })

beforeAll(async () => {
  cwd = mkdtempSync(path.join(tmpdir(), 'sluice-python-'))
  closers.add('the folder', () => rm(cwd, { recursive: true }))
  isolated = path.join(cwd, 'venv/bin/python')
  await run(...PIP, 'wheel', ...OFFLINE, CLIENT)
  await run(PYTHON, '-m', 'venv', '--without-pip', 'venv')
  await run(...PIP, '--python', isolated, 'install', '--no-index', '--no-compile', WHEEL)
  packages = (await run(isolated, '-c', 'import sysconfig; print(sysconfig.get_path("purelib"))')).trim()
})

afterAll(async () => {
  await programs.killAll()
  await closers.closeAll()
})

test('the wheel installs offline without dependencies, and has the licence of the repository', () => {
  const info = `sluice_client-${version}.dist-info`
  expect(readdirSync(packages).sort()).toEqual(['sluice', info])
  expect(existsSync(path.join(packages, info, 'licenses/LICENSE'))).toBe(true)
  expect(textOf('clients/python/LICENSE')).toBe(textOf('LICENSE'))
})

test('installing from a git URL gives the same modules', async () => {
  cpSync(CLIENT, path.join(cwd, 'repository/clients/python'), { recursive: true })
  const git = ['git', '-C', 'repository', '-c', 'user.name=test', '-c', 'user.email=test@example.invalid']
  await run(...git, 'init', '--quiet')
  await run(...git, 'add', '--all')
  await run(...git, 'commit', '--quiet', '-m', 'test')
  const url = `git+file://${cwd}/repository#subdirectory=clients/python`
  await run(...PIP, 'install', ...OFFLINE, '--no-compile', '--target', 'from-git', url)
  expect(await run('diff', '--recursive', 'from-git/sluice', path.join(packages, 'sluice'))).toBe('')
})

async function checkTypes(root: string): Promise<void> {
  const examples = guideExamplesOf(root)
  for (const [file, text] of examples) writeFileSync(path.join(cwd, file), text)
  const command = [PYTHON, '-m', 'mypy', '--strict', ...examples.keys()]
  expect(await programs.run(command, { cwd, env: { PYTHONPATH: packages } })).toContain(
    `no issues found in ${examples.size}`,
  )
}

test("mypy --strict accepts the guide's examples with the wheel's types", async () => {
  await expect(checkTypes(ROOT)).resolves.toBeUndefined()
})

test("it also accepts those of the last release's guide", async () => {
  await expect(breaks.run(GUIDE, () => checkTypes(released))).resolves.toBeUndefined()
})

test("the current guide's examples do what it says", async () => {
  const purchases = await followGuide(ROOT, { programs, closers, cwd, packages, python: isolated })
  expect(purchases).toEqual(PURCHASES)
})
