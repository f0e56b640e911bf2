import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createServer } from 'node:tls'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { Clock } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { EnvReader, readCertificates } from '@sluice/service'
import { readClusterFile } from '../src/data-directory/cluster-file.js'
import { type DataPaths, dataPaths } from '../src/data-directory/data-paths.js'
import { includesHost } from '../src/machine/certificate-names.js'
import { newAuthority } from '../src/machine/cluster-authority.js'
import { formatJoinToken, parseJoinToken } from '../src/machine/join-token.js'
import type { MachineCertificate } from '../src/machine/machine-certificate.js'
import { prepareTls } from '../src/machine/prepare-tls.js'
import { withIssuedCertificate } from '../src/machine/tls-env.js'
import { describeTls } from '../src/machine/tls-text.js'
import { type MachineFlags, readMachineRequest } from '../src/settings/machine-request.js'
import { readSettings } from '../src/settings/settings.js'

const DAY_MS = 86_400_000
const TOKEN = { clusterId: 'a'.repeat(32), clusterSecret: 's'.repeat(32), adminKey: 'k'.repeat(32) }
const RECORD_OF_0_10 = {
  address: { host: '127.0.0.2', port: 7001 },
  seeds: [],
  kafkaPort: 9092,
  database: 'sluice_broker_1',
  isDatabaseExternal: false,
  hasServed: true,
}
const ENCRYPTED = { stored: { ...RECORD_OF_0_10, tls: 'auto' } } as const
const PLAINTEXT = { stored: { ...RECORD_OF_0_10, tls: 'off' } } as const
const JOIN = { join: '127.0.0.3', joinTokenFile: 'token' }

let paths: DataPaths
let clock: Clock
/** How far the machine's clock is ahead. */
let skewMs: number
beforeEach(() => {
  paths = dataPaths(mkdtempSync(join(tmpdir(), 'sluice-tls-')))
  skewMs = 0
  const startedAt = Date.now()
  clock = { now: () => startedAt + skewMs, monotonic: () => 0 }
})
afterEach(() => rmSync(paths.directory, { recursive: true }))

type Attempt = Partial<Parameters<typeof prepareTls>[0]> & { readonly flags?: MachineFlags }

async function prepare({ flags, baseEnv = {}, ...parts }: Attempt = {}): ReturnType<typeof prepareTls> {
  const all = { address: '127.0.0.2', dataDir: paths.directory, ...flags }
  const request = readMachineRequest(baseEnv, all)
  const settings = readSettings(baseEnv, all)
  const defaults = { address: request.address!, stored: undefined, token: TOKEN, members: [] }
  return prepareTls({ settings, baseEnv, clock, request, ...defaults, ...parts })
}

async function start(attempt?: Attempt): Promise<MachineCertificate> {
  const { certificate } = await prepare(attempt)
  await certificate!.store()
  return certificate!
}

const read = (path: string): string => readFileSync(path, 'utf8')
const stored = (): X509Certificate => new X509Certificate(read(paths.machineCertificate))
const daysLeft = (): number => Math.round((stored().validToDate.getTime() - clock.now()) / DAY_MS)

test('a new machine gets a CA and a certificate that its processes load, and only ca.pem is public', async () => {
  const { certificate } = await prepare()
  expect(readdirSync(paths.directory)).toEqual([])
  await certificate!.store()
  const tls = readCertificates(new EnvReader(withIssuedCertificate({}, paths, 'auto')))
  expect(tls).toMatchObject({ isMutual: true, takesPlain: false })
  expect(tls!.expiring(Date.now() + 300 * DAY_MS)).toEqual([])
  expect([paths.caKey, paths.machineCertificate].map((path) => statSync(path).mode & 0o777)).toEqual([
    0o600, 0o600,
  ])
  expect(read(paths.caCertificate)).not.toContain('PRIVATE')
})

test("the CA is valid whatever its creator's clock says, and a certificate tolerates a clock that is months off", async () => {
  skewMs = 300 * DAY_MS
  const { issuer } = await start()
  expect([issuer.validFromDate, issuer.validToDate].map((date) => date.getUTCFullYear())).toEqual([
    2000, 9999,
  ])
  expect(stored().validFromDate.getTime()).toBeLessThan(Date.now())
})

test('a joining machine issues its certificate from the CA in the token', async () => {
  const authority = await newAuthority([])
  const text = formatJoinToken({ ...TOKEN, authority })
  expect(parseJoinToken(text.slice(0, -20))).toBeUndefined()
  await start({ flags: JOIN, token: parseJoinToken(text)! })
  expect(stored().verify(new X509Certificate(authority).publicKey)).toBe(true)
})

test.each([
  ['was down beyond its expiry', 800],
  ['had a clock that ran ahead', -800],
])('a machine that %s renews its certificate at its start, under the same CA', async (_, days) => {
  const { authority } = await start()
  skewMs = days * DAY_MS
  expect((await start(ENCRYPTED)).authority).toBe(authority)
  expect(daysLeft()).toBe(365)
})

test('a running machine renews its certificate after 30 days, and retries after a failure', async () => {
  const notices: string[] = []
  const stop = (await start()).keepRenewed({ notice: (text) => void notices.push(text) }, 5)
  const draft = join(paths.directory, '.machine.pem.draft')
  mkdirSync(draft)
  skewMs = 31 * DAY_MS
  await until(() => notices.length > 0, 10_000)
  expect(daysLeft()).toBe(334)
  rmSync(draft, { recursive: true })
  await until(() => daysLeft() === 365, 10_000)
  stop()
  expect(notices).toEqual([expect.stringContaining('could not renew')])
})

test('a machine that cannot write starts only while its certificate is valid', async () => {
  await start()
  mkdirSync(join(paths.directory, '.machine.pem.draft'))
  skewMs = 300 * DAY_MS
  await start(ENCRYPTED)
  expect(daysLeft()).toBe(65)
  skewMs = 366 * DAY_MS
  await expect(start(ENCRYPTED)).rejects.toThrow('.machine.pem.draft')
})

test('a restart keeps the certificate, unless it is damaged or lacks a name', async () => {
  await start()
  const first = read(paths.machineCertificate)
  await start(ENCRYPTED)
  expect(read(paths.machineCertificate)).toBe(first)
  const names = ['sluice.localhost', '::ffff:127.0.0.9', '0:0:0:0:0:0:0:1']
  const baseEnv = {
    SLUICE_MACHINE_TLS_NAMES: names.join(', '),
    SLUICE_KAFKA_ADVERTISED_HOST: 'kafka.localhost',
  }
  await start({ ...ENCRYPTED, baseEnv, flags: { address: '127.0.0.4' } })
  const wanted = [...names, 'kafka.localhost', '127.0.0.4']
  expect([...wanted, '127.0.0.2'].filter((name) => includesHost(stored(), name))).toEqual(wanted)
  writeFileSync(paths.machineCertificate, first.slice(0, -100))
  await start(ENCRYPTED)
  expect(includesHost(stored(), '127.0.0.2')).toBe(true)
})

test('a machine of 0.10.0 stays in plaintext, and so does a machine that joins with its token', async () => {
  const state = { version: 2, clusterId: TOKEN.clusterId, host: '127.0.0.2', port: 8080, postgresUrl: null }
  writeFileSync(paths.clusterFile, JSON.stringify({ ...state, machine: RECORD_OF_0_10, processes: [] }))
  expect(await prepare({ stored: readClusterFile(paths.clusterFile)!.machine })).toEqual({ mode: 'off' })
  expect(formatJoinToken(TOKEN)).toMatch(/^sluice_join_1\.a{32}\.[\w-]{43}\.[\w-]{43}\.[\da-f]{8}$/)
  expect(await prepare({ flags: JOIN })).toEqual({ mode: 'off' })
  expect(describeTls({}, paths, '').join('\n')).toContain('not encrypted')
})

test("the user's own certificate takes precedence, and the start then does not name the cluster's CA", async () => {
  const baseEnv = { SLUICE_TLS_CERT_FILE: 'a.pem', SLUICE_TLS_KEY_FILE: 'b.pem', SLUICE_TLS_CA_FILE: 'c.pem' }
  expect((await prepare({ baseEnv })).forPeers).toBeUndefined()
  expect(withIssuedCertificate(baseEnv, paths, 'auto')).toEqual(baseEnv)
  for (const env of [baseEnv, { LOAD_BALANCER_TLS_CERT_FILE: 'a.pem' }])
    expect(describeTls(withIssuedCertificate(env, paths, 'auto'), paths, '')).toEqual([])
})

test("a CA file without a certificate must contain the cluster's CA", async () => {
  await start()
  const file = join(paths.directory, 'both.pem')
  const attempt = { ...ENCRYPTED, baseEnv: { SLUICE_TLS_CA_FILE: file } }
  writeFileSync(file, new X509Certificate(await newAuthority([])).toString())
  await expect(prepare(attempt)).rejects.toThrow("does not contain the cluster's CA")
  writeFileSync(file, read(file) + read(paths.caCertificate))
  expect((await prepare(attempt)).forPeers).toMatchObject({ isMutual: true })
})

test.each<[string, Attempt]>([
  ['SLUICE_MACHINE_TLS', { flags: { tls: 'yes' } }],
  ['without ports', { baseEnv: { SLUICE_MACHINE_TLS_NAMES: 'sluice.localhost:8080' } }],
  [
    'which this machine does not use',
    { ...PLAINTEXT, baseEnv: { SLUICE_MACHINE_TLS_NAMES: 'sluice.localhost' } },
  ],
  ['a cluster without a CA', { flags: { ...JOIN, tls: 'auto' } }],
  ['a cluster with a CA', { flags: { ...JOIN, tls: 'off' }, token: { ...TOKEN, authority: 'CA' } }],
  ['ca.key is missing', ENCRYPTED],
])('a machine is rejected with "%s"', async (message, attempt) => {
  await expect(prepare(attempt)).rejects.toThrow(message)
})

test('a damaged CA is never replaced', async () => {
  const { authority } = await start()
  writeFileSync(paths.caKey, authority.slice(50))
  await expect(prepare({ ...ENCRYPTED, flags: { tls: 'auto' } })).rejects.toThrow(
    "The cluster's CA cannot be read",
  )
})

test('a machine does not create a second CA while a peer has one', async () => {
  const pem = await (await prepare()).certificate!.current()
  const peer = createServer({ cert: pem, key: pem }, (socket) => socket.on('error', () => undefined))
  await once(peer.listen(0, '127.0.0.3'), 'listening')
  try {
    const members = [{ host: '127.0.0.3', port: (peer.address() as AddressInfo).port }]
    await expect(prepare({ ...PLAINTEXT, flags: { tls: 'accept' }, members })).rejects.toThrow(
      'copy the file ca.key',
    )
  } finally {
    peer.close()
  }
})
