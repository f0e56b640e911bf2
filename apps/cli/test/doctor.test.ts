import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { afterEach, describe, expect, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import { brokerFetch } from '../src/commands/broker-fetch.js'
import { askBroker, type BrokerStatus } from '../src/commands/remote/broker-status.js'
import type { BrokerView } from '../src/commands/remote/broker-view.js'
import type { BrokerReport } from '../src/commands/remote/doctor/broker-report.js'
import { checkAccess } from '../src/commands/remote/doctor/check-access.js'
import { checkClock } from '../src/commands/remote/doctor/check-clock.js'
import { checkClusters } from '../src/commands/remote/doctor/check-clusters.js'
import { checkDatabases, serverWarnings } from '../src/commands/remote/doctor/check-database.js'
import { checkDisks, checkReportedDisks } from '../src/commands/remote/doctor/check-disk.js'
import { checkOpenFiles, openFilesMaxOf } from '../src/commands/remote/doctor/check-open-files.js'
import { checkPeers } from '../src/commands/remote/doctor/check-peers.js'
import { checkPublicPort } from '../src/commands/remote/doctor/check-ports.js'
import { checkVersions } from '../src/commands/remote/doctor/check-versions.js'
import { diskProbe } from '../src/commands/remote/doctor/disk-probe.js'
import type { CheckResult } from '../src/commands/remote/doctor/finding.js'

const GIB = 2 ** 30
const HOUR_MS = 3_600_000

const status: BrokerStatus = {
  clusterId: 'a'.repeat(32),
  brokerId: 2,
  version: '0.3.0',
  database_failure: null,
  partitions: [],
}
const view: BrokerView = {
  broker_id: 2,
  host: '127.0.0.1',
  port: 7002,
  rack: '',
  kafka_listeners: [],
  status: 'alive',
  state: 'active',
  last_seen: '2026-02-28T09:30:00.000Z',
  replicas: 3,
  preferred: 1,
  leads: 1,
  leads_metadata: false,
  appended: 0,
  lag: 0,
  version: '0.3.0',
  disk: { free_bytes: 100 * GIB, total_bytes: 200 * GIB },
}
const report = (more: Partial<BrokerReport> = {}): BrokerReport => ({
  name: 'broker 2',
  address: '127.0.0.1:7002',
  view,
  response: { status, clock: { min: -500, max: 500 } },
  ...more,
})
const codes = ({ findings }: CheckResult): readonly string[] => findings.map(({ code }) => code)

let server: Server | undefined
afterEach(async () => {
  await new Promise((resolve) => (server === undefined ? resolve(undefined) : server.close(resolve)))
  server = undefined
})

async function listen(): Promise<number> {
  server = createServer((_request, response) => {
    response.setHeader('connection', 'close')
    response.end(JSON.stringify(status))
  })
  await new Promise<void>((resolve) => server!.listen(0, '127.0.0.1', resolve))
  return (server.address() as AddressInfo).port
}

describe('the clock', () => {
  const checkAgainst = async (shiftMs: number): Promise<CheckResult> => {
    const address = `127.0.0.1:${await listen()}`
    const response = await askBroker(address, {
      clock: { ...systemClock, now: () => Date.now() + shiftMs },
      fetchBroker: brokerFetch({}),
    })
    return checkClock([report({ address, response })])
  }

  test('passes when a broker reports the same time', async () => {
    expect(await checkAgainst(0)).toMatchObject({ findings: [], isSkipped: false })
  })

  test.each([
    [HOUR_MS, "The clock of broker 2 is 60 min behind this machine's clock."],
    [-HOUR_MS, "The clock of broker 2 is 60 min ahead of this machine's clock."],
  ])('is reported when this machine is %i ms ahead', async (shiftMs, problem) => {
    const { findings } = await checkAgainst(shiftMs)
    expect(findings).toMatchObject([{ code: 'clock-skew', subject: 'broker/2', problem }])
  })
})

describe('the disk', () => {
  const disk = (freeBytes: number, syncMs: number): Promise<CheckResult> =>
    checkDisks(['/data'], {
      freeBytes: () => Promise.resolve(freeBytes),
      syncTimesMs: () => Promise.resolve([syncMs, 1, syncMs]),
    })

  test('is slow when half of the syncs take longer than 50 ms', async () => {
    expect(codes(await disk(GIB, 49))).toEqual([])
    expect((await disk(GIB, 180)).findings).toMatchObject([
      { code: 'disk-slow', subject: '/data', problem: expect.stringContaining('takes 180 ms') as unknown },
    ])
  })

  test('is full before brokers stop taking messages', async () => {
    expect(codes(await disk(GIB / 2, 1))).toEqual([])
    expect(codes(await disk(GIB / 2 - 1, 1))).toEqual(['disk-full'])
  })

  test('without room for a file is reported as full, once', async () => {
    const full = Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC' })
    const probe = { freeBytes: () => Promise.resolve(0), syncTimesMs: () => Promise.reject(full) }
    expect(codes(await checkDisks(['/data'], probe))).toEqual(['disk-full'])
    const inodes = { ...probe, freeBytes: () => Promise.resolve(GIB) }
    expect(codes(await checkDisks(['/data'], inodes))).toEqual(['disk-full'])
  })

  test('that cannot be written says why', async () => {
    const probe = { ...diskProbe(systemClock), freeBytes: () => Promise.resolve(GIB) }
    const { findings } = await checkDisks(['/nowhere/at/all'], probe)
    expect(findings).toMatchObject([
      { code: 'disk-unusable', problem: expect.stringContaining('ENOENT') as unknown },
    ])
  })

  test('of this machine reports its free space and fsync latency', async () => {
    const probe = diskProbe(systemClock)
    expect(await probe.freeBytes(tmpdir())).toBeGreaterThan(0)
    expect((await probe.syncTimesMs(tmpdir())).length).toBeGreaterThan(0)
  })

  test("of a remote broker is judged by the broker's report", () => {
    const small = { ...view, disk: { free_bytes: 1000, total_bytes: GIB } }
    expect(checkReportedDisks([report(), report({ view: small })]).findings).toMatchObject([
      { code: 'disk-full', subject: 'broker/2', problem: expect.stringContaining('1000 B') as unknown },
    ])
    expect(checkReportedDisks([])).toMatchObject({ isSkipped: true })
  })
})

test('a port that is in use is reported, and a free one is not', async () => {
  const port = await listen()
  const at = { host: '127.0.0.1', port }
  expect((await checkPublicPort({ ...at, isServed: false })).findings).toMatchObject([
    {
      code: 'port-in-use',
      subject: `127.0.0.1:${port}`,
      problem: `Port ${port} is in use by another program.`,
    },
  ])
  expect(codes(await checkPublicPort({ ...at, isServed: true }))).toEqual([])
  expect(codes(await checkPublicPort({ host: '127.0.0.1', port: 0, isServed: false }))).toEqual([])
})

test('the lowest limit of open files counts', () => {
  const limits = (...all: readonly (number | undefined)[]): CheckResult =>
    checkOpenFiles(all.map((openFilesMax, i) => ({ name: `broker-${i + 1}`, openFilesMax })))
  expect(limits(Number.POSITIVE_INFINITY, 1024, 512).findings).toMatchObject([
    {
      code: 'open-files-low',
      subject: 'broker-3',
      problem: expect.stringContaining('limited to 512 open files') as unknown,
    },
  ])
  expect(codes(limits(4096, undefined))).toEqual([])
  expect(limits(undefined)).toMatchObject({ findings: [], isSkipped: true })
  expect(openFilesMaxOf(process.pid)).toBeGreaterThan(0)
})

test('mixed versions are reported, including that of the CLI', () => {
  const older = report({ response: { status: { ...status, version: '0.2.0' }, clock: undefined } })
  expect(checkVersions('0.3.0', [report(), older]).findings).toMatchObject([
    {
      code: 'versions-differ',
      problem: 'Different versions are running: 0.3.0 (this command, broker 2); 0.2.0 (broker 2).',
    },
  ])
  expect(codes(checkVersions('0.3.0', [report(), report({ response: 'gone' })]))).toEqual([])
})

test('directories and brokers of another cluster are found', () => {
  const directories = [
    { path: '/data/broker-1', clusterId: 'a'.repeat(32) },
    { path: '/data/broker-2', clusterId: 'b'.repeat(32) },
  ]
  const stranger = report({
    response: { status: { ...status, clusterId: 'c'.repeat(32) }, clock: undefined },
  })
  const { findings } = checkClusters('a'.repeat(32), directories, [report(), stranger])
  expect(findings).toMatchObject([
    { code: 'clusters-mixed', subject: '/data/broker-2' },
    { code: 'clusters-mixed', subject: '127.0.0.1:7002' },
  ])
  // Without a data directory, the majority of brokers determines the cluster id.
  expect(checkClusters(undefined, [], [report(), stranger, report()]).findings).toHaveLength(1)
  expect(checkClusters(undefined, [], [])).toMatchObject({ findings: [], isSkipped: true })
})

describe('the peers', () => {
  const facts = { processes: [], brokers: [], silence: undefined, notReady: undefined }
  const process = (name: string, isAlive: boolean) => ({
    name,
    kind: 'broker',
    isAlive,
    logFile: `/logs/${name}.log`,
  })

  test('a broker that the cluster cannot reach is reported as missing, once', () => {
    const silent = report({ view: { ...view, version: null }, response: 'connect ECONNREFUSED' })
    const processes = [process('broker-1', true), process('broker-2', false)]
    expect(checkPeers({ ...facts, processes, brokers: [silent] }).findings).toMatchObject([
      { code: 'broker-missing', subject: 'broker/2' },
    ])
  })

  test.each([
    [1, 'sluice recover plan'],
    [2, 'sluice broker remove'],
  ])('with %i live brokers, the remedy for a lost one is "%s"', (liveCount, command) => {
    const live = Array.from({ length: liveCount }, () => report({}))
    const brokers = [report({ view: { ...view, status: 'dead' } }), ...live]
    expect(checkPeers({ ...facts, brokers }).findings[0]?.remedy).toContain(command)
  })

  test('a broker that responds directly counts as busy, unless the cluster has marked it dead', () => {
    const busy = { ...view, version: null }
    expect(codes(checkPeers({ ...facts, brokers: [report({ view: busy })] }))).toEqual([])
    const dead = report({ view: { ...busy, status: 'dead' } })
    expect(codes(checkPeers({ ...facts, brokers: [dead] }))).toEqual(['broker-missing'])
  })

  test('a broker that only this machine cannot reach is no fault, but not everything was checked', () => {
    const hidden = report({ response: 'connect ETIMEDOUT' })
    const { findings, unchecked } = checkPeers({ ...facts, brokers: [hidden] })
    expect(findings).toEqual([])
    expect(unchecked).toEqual([expect.stringContaining('broker 2 is serving the cluster') as unknown])
  })

  test('a cluster without running processes is one fault', () => {
    const processes = [process('broker-1', false), process('broker-2', false)]
    expect(codes(checkPeers({ ...facts, processes }))).toEqual(['cluster-down'])
  })

  test('a cluster that is unreachable or not ready is reported', () => {
    expect(codes(checkPeers({ ...facts, silence: 'no answer' }))).toEqual(['cluster-unreachable'])
    expect(codes(checkPeers({ ...facts, notReady: 'no majority' }))).toEqual(['cluster-not-ready'])
  })
})

test("an unreachable database and a broker's database error are reported without the password", async () => {
  const port = await listen()
  const failing = report({ response: { status: { ...status, database_failure: 'gone' }, clock: undefined } })
  const url = `postgres://me:secret@127.0.0.1:${port}/postgres`
  const { findings } = await checkDatabases([url, `postgres://me:secret@127.0.0.1:${port}/other`], [failing])
  expect(findings.map(({ code }) => code)).toEqual(['database-unreachable', 'database-failing'])
  expect(JSON.stringify(findings)).not.toContain('secret')
})

test.each([
  [false, 2, ['transact-scope-optional']],
  [false, 1, []],
  [true, 2, []],
])('with require_transact_scope %s and %i keys, the warnings are %j', async (isRequired, keyCount, codes) => {
  const response = { require_transact_scope: isRequired, access_keys: Array.from({ length: keyCount }) }
  const { findings, warnings = [] } = await checkAccess({ request: () => Promise.resolve(response) })
  expect([findings, warnings.map(({ code }) => code)]).toEqual([[], codes])
})

test.each([
  ['x86_64-pc-linux-gnu', 'on', 'fdatasync', []],
  ['x86_64-pc-linux-gnu', 'off', 'fdatasync', ['database-checksums-off']],
  ['aarch64-apple-darwin23.4.0', 'on', 'open_datasync', ['database-write-cache']],
  ['aarch64-apple-darwin23.4.0', 'on', 'fsync_writethrough', []],
])(
  'PostgreSQL on %s with checksums %s and %s has the warnings %j',
  (build, data_checksums, wal_sync_method, codes) => {
    const warnings = serverWarnings('server', { build, data_checksums, wal_sync_method })
    expect(warnings.map(({ code }) => code)).toEqual(codes)
  },
)
