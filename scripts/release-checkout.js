/** Builds a released commit, and archives the results, for the scripts that write `e2e/fixtures`. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'

const root = fileURLToPath(new URL('..', import.meta.url))

export const SERVICE_PROJECTS = ['broker', 'write-manager', 'read-manager', 'load-balancer'].map(
  (name) => `apps/${name}`,
)

/** Extracts a commit, and links its own workspace packages, and the current version of each library that `into` lacks. */
export function checkOut(commit, into) {
  const [from, to] = [join(root, 'node_modules'), join(into, 'node_modules')]
  mkdirSync(join(to, '@sluice'), { recursive: true })
  const tree = execFileSync('git', ['archive', commit], { cwd: root, maxBuffer: 1 << 30 })
  execFileSync('tar', ['-x', '-C', into], { input: tree })
  for (const name of readdirSync(from))
    if (!name.startsWith('.') && !existsSync(join(to, name))) symlinkSync(join(from, name), join(to, name))
  for (const folder of ['libs', 'apps'])
    for (const directory of readdirSync(join(into, folder))) {
      const { name } = JSON.parse(readFileSync(join(into, folder, directory, 'package.json'), 'utf8'))
      symlinkSync(join(into, folder, directory), join(to, name))
    }
}

/** Compiles without a type check, because the release was checked against the libraries of its time. */
export function compile(sources, projects) {
  const compiler = createRequire(import.meta.url).resolve('@typescript/native/package.json')
  execFileSync(process.execPath, [join(dirname(compiler), 'bin/tsc'), '-b', '--noCheck', ...projects], {
    cwd: sources,
    stdio: 'inherit',
  })
}

/** Archives a folder. The same files give the same bytes. */
export function pack(from, archive) {
  const plain = [
    '--sort=name',
    '--mtime=@0',
    '--owner=0',
    '--group=0',
    '--numeric-owner',
    '--mode=u=rwX,go=rX',
  ]
  const tar = execFileSync('tar', [...plain, '-c', '-C', from, '.'], { maxBuffer: 1 << 30 })
  mkdirSync(dirname(archive), { recursive: true })
  const bytes = gzipSync(tar, { level: 9 })
  writeFileSync(archive, bytes)
  console.log(`${archive}: ${Math.ceil(bytes.length / 1024)} kB`)
}
