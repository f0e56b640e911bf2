import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'

const root = fileURLToPath(new URL('../../..', import.meta.url))

/** The settings that a program reads, found in its sources. */
function settingsReadBy(app: string): string[] {
  // A service's code is in the library of the same name.
  return ['apps', 'libs']
    .map((parent) => join(root, parent, app, 'src'))
    .concat(app === 'cli' ? [join(root, 'apps/cli/src/settings')] : [])
    .filter(existsSync)
    .concat(app.endsWith('-manager') ? [join(root, 'libs/broker-client/src/manager')] : [])
    .flatMap((folder) =>
      settingsIn(
        folder,
        /^(config|forward-settings|kafka-config|machine-request|manager-config|settings)\.ts$/,
      ),
    )
}

function settingsIn(folder: string, files: RegExp): string[] {
  return readdirSync(folder)
    .filter((file) => files.test(file))
    .map((file) => readFileSync(join(folder, file), 'utf8'))
    .flatMap((source) => [...source.matchAll(/'([A-Z]+(?:_[A-Z]+)+)'/g)].map(([, name]) => name!))
}

test('.env.example lists every setting, and no unused one', () => {
  const text = readFileSync(join(root, '.env.example'), 'utf8')
  const compose = readFileSync(join(root, 'docker-compose.yml'), 'utf8')
  const listed = new Set([...text.matchAll(/^#?([A-Z][A-Z0-9_]+)=/gm)].map(([, name]) => name!))
  const read = new Set(readdirSync(join(root, 'apps')).flatMap(settingsReadBy))
  // The settings that all processes share.
  for (const name of settingsIn(join(root, 'libs/service/src'), /(credentials|certificates)\.ts$/))
    read.add(name)
  for (const [, name] of compose.matchAll(/\$\{([A-Z0-9_]+):-/g)) read.add(name!)
  expect([...read].filter((name) => !listed.has(name))).toEqual([])
  expect([...listed].filter((name) => !read.has(name))).toEqual([])
})
