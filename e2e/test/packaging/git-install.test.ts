import { cpSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { beforeAll, expect, test } from '@jest/globals'
import { addTarballUrls } from '../../src/harness/tarball-urls.js'
import { ROOT } from './documented-code.js'
import { emptyFolder, install, packedTarball, run } from './packed-package.js'

let tarball: string
beforeAll(async () => {
  tarball = await packedTarball()
})

test('installing from a git URL builds the same package', async () => {
  const repository = emptyFolder()
  const sources = await run(ROOT, 'git', 'ls-files', '-z', '--cached', '--others', '--exclude-standard')
  for (const file of sources.split('\0'))
    if (file !== '') cpSync(path.join(ROOT, file), path.join(repository, file), { verbatimSymlinks: true })
  await addTarballUrls(repository)
  await run(repository, 'git', 'init', '--quiet')
  await run(repository, 'git', 'add', '--all')
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@example.invalid']
  await run(repository, 'git', ...author, 'commit', '--quiet', '-m', 'test')

  const project = emptyFolder()
  await install(project, `git+file://${repository}`, '--allow-git=root')
  expect(await run(project, 'npx', 'sluice', '--help')).toContain('start')
  const installed = path.join(project, 'node_modules/sluice')
  const files = readdirSync(installed, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => path.join('package', path.relative(installed, entry.parentPath), entry.name))
  expect(files.sort()).toEqual((await run(ROOT, 'tar', '-tzf', tarball)).trim().split('\n').sort())
})
