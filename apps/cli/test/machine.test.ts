import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { SeededRandom, systemClock } from '@sluice/foundation'
import { adminKeyOf } from '../src/data-directory/admin-key.js'
import type { ClusterState } from '../src/data-directory/cluster-file.js'
import { dataPaths } from '../src/data-directory/data-paths.js'
import { formatJoinToken, parseJoinToken, readJoinToken } from '../src/machine/join-token.js'
import { addressText, parseMachineAddress } from '../src/machine/machine-address.js'
import { storedToken, storeSecrets, withRotatedAdminKeys } from '../src/machine/machine-secrets.js'
import { type MachineFlags, readMachineRequest } from '../src/settings/machine-request.js'
import { prepareMachine } from '../src/machine/prepare-machine.js'
import { readSettings, type SettingsFlags } from '../src/settings/settings.js'
import { savedAs } from './saved-text.js'

const TOKEN = { clusterId: 'a'.repeat(32), clusterSecret: 's'.repeat(32), adminKey: 'k'.repeat(32) }
const LOCAL: ClusterState = {
  version: 1,
  clusterId: TOKEN.clusterId,
  host: '127.0.0.1',
  port: 8080,
  postgresUrl: null,
  processes: [],
}
const RECORD = {
  address: { host: '127.0.0.1', port: 7001 },
  seeds: [],
  kafkaPort: 9092,
  database: 'sluice_broker_1',
  isDatabaseExternal: false,
  tls: 'off' as const,
  hasServed: false,
}

let directory: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'sluice-machine-'))
})
afterEach(() => rmSync(directory, { recursive: true }))

interface Attempt {
  readonly flags?: MachineFlags & SettingsFlags
  readonly env?: Record<string, string>
  readonly before?: ClusterState
}

async function prepare({ flags, env = {}, before }: Attempt): Promise<void> {
  const all = { address: '127.0.0.1', dataDir: directory, ...flags }
  await prepareMachine(
    { settings: readSettings(env, all), baseEnv: env, clock: systemClock },
    readMachineRequest(env, all),
    before,
  )
}

const randomText = (random: SeededRandom, alphabet: string, lengthMax: number): string =>
  Array.from({ length: random.below(lengthMax) }, () => alphabet.charAt(random.below(alphabet.length))).join(
    '',
  )

test('a join token keeps any secrets, and is rejected if it is cut short or altered', () => {
  const random = new SeededRandom(1)
  for (let i = 0; i < 300; i++) {
    const token = {
      ...TOKEN,
      clusterSecret: randomText(random, 'ab.,\né', 70),
      adminKey: randomText(random, 'xy.=~', 70),
    }
    const text = formatJoinToken(token)
    const at = random.below(text.length)
    expect(parseJoinToken(text)).toEqual(token)
    expect(parseJoinToken(text.slice(0, at))).toBeUndefined()
    expect(
      parseJoinToken(text.slice(0, at) + (text[at] === 'b' ? 'c' : 'b') + text.slice(at + 1)),
    ).toBeUndefined()
  }
})

test.each(savedAs(`${formatJoinToken(TOKEN)}\n`))('a join token can be saved with %s', (_, bytes) => {
  writeFileSync(join(directory, 'token'), bytes, { mode: 0o440 })
  expect(readJoinToken(join(directory, 'token'))).toEqual(TOKEN)
})

test('a printed address is parsed as the same address', () => {
  const random = new SeededRandom(2)
  for (let i = 0; i < 300; i++) {
    const hosts = ['::1', `127.0.0.${random.below(256)}`, `a${randomText(random, 'a1-', 9)}.localhost`]
    const address = { host: hosts[i % 3]!, port: i % 2 === 0 ? 7001 : 1 + random.below(65_335) }
    expect(parseMachineAddress(addressText(address))).toEqual(address)
  }
})

test.each([
  '',
  '0',
  '0.0.0.0',
  '::',
  '[0::0]:1',
  'http://localhost',
  'localhost:0',
  'localhost:65400',
  '127.0.0.256',
  'a,b',
])('"%s" is not the address of a machine', (text) =>
  expect(() => parseMachineAddress(text)).toThrow('must be a host name or IP address'),
)

test.each<[string, Attempt]>([
  ['SLUICE_MACHINE_ADDRESS is not set', { flags: { address: '' } }],
  ['SLUICE_JOIN is not set', { flags: { join: '', joinTokenFile: '' } }],
  ['must be set together', { flags: { joinTokenFile: 'token' } }],
  ['must be set together', { flags: { join: '127.0.0.2' } }],
  ['must name another machine', { flags: { join: '127.0.0.1:7001', joinTokenFile: 'token' } }],
  ['not the token itself', { flags: { join: '127.0.0.2', joinTokenFile: formatJoinToken(TOKEN) } }],
  ['remove --single', { flags: { single: true } }],
  ['remove --brokers', { env: { SLUICE_BROKER_COUNT: '3' } }],
  ['remove --inner-ports', { flags: { innerPorts: '20000-20099' } }],
  ['must not include "none"', { env: { SLUICE_CLUSTER_SECRET: 'none' } }],
  ['at least 32', { env: { SLUICE_ADMIN_KEY: 'short' } }],
  ['belongs to the local cluster', { flags: { join: '127.0.0.2', joinTokenFile: 'token' }, before: LOCAL }],
  [
    'has several brokers',
    { before: { ...LOCAL, processes: [{ name: 'broker-2', kind: 'broker', id: 2, pid: null, port: 7002 }] } },
  ],
  ['cluster.secret is missing', { before: { ...LOCAL, machine: RECORD } }],
  ['is missing or damaged', { before: { ...LOCAL, machine: { ...RECORD, hasServed: true } } }],
  [
    'set DATABASE_URL',
    { before: { ...LOCAL, machine: { ...RECORD, hasServed: true, isDatabaseExternal: true } } },
  ],
])('a machine is rejected with "%s", and writes nothing', async (message, attempt) => {
  await expect(prepare(attempt)).rejects.toThrow(message)
  expect(readdirSync(directory)).toEqual([])
})

test("a setting cannot replace the cluster's secret", async () => {
  const joinTokenFile = join(directory, 'token')
  writeFileSync(joinTokenFile, formatJoinToken(TOKEN))
  const attempt = {
    flags: { join: '127.0.0.2', joinTokenFile },
    env: { SLUICE_CLUSTER_SECRET: 'x'.repeat(32) },
  }
  await expect(prepare(attempt)).rejects.toThrow("differs from this cluster's")
})

test('a directory that has lost cluster.json does not become a new cluster', async () => {
  mkdirSync(join(directory, 'broker-1'))
  writeFileSync(join(directory, 'broker-1/node.json'), JSON.stringify({ clusterId: TOKEN.clusterId }))
  await expect(prepare({})).rejects.toThrow('is missing or names another cluster')
})

test('a setting rotates the admin key only with an overlap, and never undoes an edit of admin.key', async () => {
  const paths = dataPaths(directory)
  const [old, next] = [TOKEN.adminKey, 'n'.repeat(32)]
  const keysWith = (setting: string): string =>
    withRotatedAdminKeys(storedToken(TOKEN.clusterId, paths), paths, { SLUICE_ADMIN_KEY: setting }).adminKey
  await storeSecrets(TOKEN, paths)
  expect(keysWith(next)).toBe(old)
  expect(keysWith(`${next},${old}`)).toBe(`${next},${old}`)
  writeFileSync(paths.adminKey, `${next},${old}`)
  expect(keysWith(old)).toBe(`${next},${old}`)
  expect(adminKeyOf(paths, {})).toBe(old)
  await storeSecrets(storedToken(TOKEN.clusterId, paths), paths)
  expect(keysWith(next)).toBe(next)
})
