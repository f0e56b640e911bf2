import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'

const root = fileURLToPath(new URL('../../..', import.meta.url))

test('npm installs the compiler under NODE_ENV=production too, because npm start compiles', () => {
  const env = { ...process.env, NODE_ENV: 'production' }
  const listed = execFileSync('npm', ['ls', '@typescript/native', '--depth=0', '--json'], { cwd: root, env })
  expect(JSON.parse(listed.toString())).toMatchObject({
    dependencies: { '@typescript/native': { version: expect.any(String) } },
  })
})

test('npm start reuses a bundle until the build changes, and runs without a bundler', () => {
  const checkout = realpathSync(mkdtempSync(join(tmpdir(), 'sluice-checkout-')))
  const main = join(checkout, 'apps/cli/dist/main.js')
  const script = 'scripts/bundled-cli.js'
  const cli = (): string =>
    execFileSync(process.execPath, [script], { cwd: checkout, stdio: 'pipe' }).toString().trim()
  try {
    for (const folder of ['apps/cli/dist', 'apps/console/src', 'libs', 'migrations'])
      mkdirSync(join(checkout, folder), { recursive: true })
    for (const file of [script, 'package.json']) cpSync(join(root, file), join(checkout, file))
    writeFileSync(
      join(checkout, 'scripts/bundle.js'),
      "import fs from 'node:fs'; fs.cpSync('apps', process.argv[2] + '/apps', { recursive: true })",
    )
    writeFileSync(main, 'first')
    expect(cli()).toBe(main)
    mkdirSync(join(checkout, 'node_modules/esbuild'), { recursive: true })
    const first = cli()
    expect(cli()).toBe(first)
    writeFileSync(main, 'second')
    expect([cli(), first].map((file) => readFileSync(file, 'utf8'))).toEqual(['second', 'first'])
  } finally {
    rmSync(checkout, { recursive: true })
  }
})

test('npx in a checkout compiles only if nothing is built, and every other build of the package is announced', () => {
  const checkout = realpathSync(mkdtempSync(join(tmpdir(), 'sluice-checkout-')))
  const run = (script: string, env = {}): string => {
    const options = {
      cwd: checkout,
      env: { ...process.env, INIT_CWD: checkout, ...env },
      encoding: 'utf8',
    } as const
    const { stdout, stderr } = spawnSync(process.execPath, [script], options)
    return stderr + stdout
  }
  try {
    for (const file of ['scripts/prepare.js', 'bin/sluice.js', 'apps/cli/bin/sluice.js', 'package.json'])
      cpSync(join(root, file), join(checkout, file))
    mkdirSync(join(checkout, 'apps/cli/dist'))
    writeFileSync(join(checkout, 'scripts/bundle.js'), "console.log('bundled')")
    writeFileSync(
      join(checkout, 'scripts/build.js'),
      `import fs from 'node:fs'; console.log('built'); fs.writeFileSync('apps/cli/dist/main.js', "console.log('ran')")`,
    )
    expect(['ci', 'exec'].map((npm_command) => run('scripts/prepare.js', { npm_command }))).toEqual(['', ''])
    expect([run('bin/sluice.js'), run('bin/sluice.js')]).toEqual(['built\nran\n', 'ran\n'])
    for (const env of [{ npm_command: 'pack' }, { npm_command: 'exec', INIT_CWD: tmpdir() }])
      expect(run('scripts/prepare.js', env)).toBe('building the sluice package …\nbuilt\nbundled\n')
  } finally {
    rmSync(checkout, { recursive: true })
  }
})
