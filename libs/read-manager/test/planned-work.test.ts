import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals'
import { type BrokerStats, RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import {
  AUDIT_EVENTS_PER_CATEGORY_MAX,
  type BrokerState,
  DEFAULT_SETTINGS,
  type MetadataCommand,
  MetadataState,
} from '@sluice/metadata'
import { Metrics } from '@sluice/service'
import { pino } from 'pino'
import { ClusterStats } from '../src/stats/cluster-stats.js'
import { describeHealth } from '../src/stats/describe-health.js'
import { History } from '../src/stats/history.js'

const NOW = 1_800_000_000_000
const MINUTE_MS = 60_000
const GIB = 2 ** 30
const DISK = { user: 'database', freeBytes: 50 * GIB, totalBytes: 100 * GIB, freeBytesMin: GIB / 4 }
const IDLE: BrokerStats = { partitions: [], kafkaGroups: [], groupLogs: [], disk: DISK, limits: [] }
const DOWN = new BrokerError('BROKER_UNREACHABLE', 'connection refused')
const logger = pino({ level: 'silent' })

let state: MetadataState
let stats: ClusterStats
let elapsedMs: number
let reportOf: (brokerId: number) => BrokerStats | BrokerError

const apply = (command: MetadataCommand) => state.apply(state.version + 1, command)
const setState = (brokerId: number, to: BrokerState, agoMs = 0) =>
  apply({ kind: 'set-broker-state', at: NOW - agoMs, brokerId, state: to })
const raftGroupOf = (partition: number): number => state.partition('jobs', partition)!.groupId

function leading(partitions = [1, 2], missing: readonly number[] = []): BrokerStats {
  return {
    ...IDLE,
    partitions: partitions.map((one) => ({ groupId: raftGroupOf(one), start: 0, end: 0, missing })),
  }
}

/** Broker 1 reports what `report` returns, and the others lead nothing. */
function onFirstBroker(report: () => BrokerStats | BrokerError): void {
  reportOf = (id) => (id === 1 ? report() : IDLE)
}

async function findings(): Promise<readonly string[]> {
  const { problems, unchecked } = await stats.health()
  return [...problems.map(({ severity, kind }) => `${severity} ${kind}`), ...unchecked]
}

beforeEach(() => {
  state = new MetadataState()
  const brokers = [1, 2, 3].map((id) => ({ id, host: '127.0.0.1', port: 7000 + id, uuid: '' }))
  apply({ kind: 'bootstrap', at: 1, clusterId: 'c', brokers, settings: DEFAULT_SETTINGS })
  apply({ kind: 'create-topic', at: 1, topic: 'jobs', partitions: 2 })
  elapsedMs = 0
  onFirstBroker(leading)
  stats = newStats()
})

afterEach(() => {
  jest.restoreAllMocks()
})

function newStats(): ClusterStats {
  return new ClusterStats({
    metadata: {
      state,
      refresh: () => Promise.resolve(),
      callBroker: (id, rpc) => {
        const report = rpc.method === RpcMethod.CLOCK ? { now: NOW } : reportOf(id)
        return report instanceof BrokerError ? Promise.reject(report) : Promise.resolve(report as never)
      },
    },
    partitions: { read: () => Promise.reject(new Error('there are no dead letters')) },
    activity: { lastSeen: () => undefined },
    clock: { now: () => NOW, monotonic: () => elapsedMs },
    delay: (ms) => Promise.resolve(void (elapsedMs += ms)),
    logger,
    expectsFaultTolerance: false,
  })
}

describe('a finding that a leadership transfer can cause', () => {
  test.each<[string, () => BrokerStats | BrokerError, string]>([
    ['a missing leader', () => leading([1]), 'error no_leader'],
    ['a follower that is not in sync', () => leading([1, 2], [3]), 'warning under_replicated'],
    ['a rejected request', () => new BrokerError('OVERLOADED', 'busy'), 'Broker 1 reported no statistics.'],
  ])('such as %s is reported only if it lasts three seconds', async (_name, faulty, finding) => {
    onFirstBroker(() => (elapsedMs < 2900 ? faulty() : leading()))
    expect(await findings()).toEqual([])
    elapsedMs = 0
    onFirstBroker(faulty)
    expect(await findings()).toEqual([finding])
    expect(elapsedMs).toBe(3000)
  })

  test('delays no further request once it is confirmed, and needs a new confirmation after it has ended', async () => {
    onFirstBroker(() => leading([1]))
    await findings()
    expect(await findings()).toEqual(['error no_leader'])
    expect(elapsedMs).toBe(3000)
    onFirstBroker(leading)
    await findings()
    onFirstBroker(() => leading(elapsedMs > 3000 ? [1, 2] : [1]))
    expect(await findings()).toEqual([])
  })

  test('is not confirmed by the transfer of another partition', async () => {
    onFirstBroker(() => leading(elapsedMs < 1000 ? [1] : [2]))
    expect(await findings()).toEqual([])
  })

  test('does not arise while the new leader serves a cached scan', async () => {
    onFirstBroker(() => ({ ...leading([1]), newlyLed: [raftGroupOf(2)] }))
    expect(await findings()).toEqual([])
  })

  test('is absent from the metrics too', async () => {
    const metrics = new Metrics({ component: 'read-manager', logger })
    describeHealth(metrics, () => stats.health())
    onFirstBroker(() => leading(elapsedMs < 500 ? [1] : [1, 2]))
    expect(await metrics.text()).toMatch(/^sluice_health\{.*verdict="healthy".*\} 1$/m)
  })
})

test('a lost quorum is reported without a delay, also during maintenance', async () => {
  setState(2, 'maintenance')
  reportOf = (id) => (id === 1 ? leading() : DOWN)
  expect(await findings()).toEqual(['error broker_down', 'error no_leader', 'warning broker_down'])
  expect(elapsedMs).toBe(0)
})

describe('after its maintenance, a broker', () => {
  test('has three seconds to accept a connection', async () => {
    setState(3, 'maintenance')
    setState(3, 'active')
    reportOf = (id) => (id === 1 ? leading() : id === 3 && elapsedMs < 1500 ? DOWN : IDLE)
    expect(await findings()).toEqual([])
    reportOf = (id) => (id === 1 ? leading() : id === 3 ? DOWN : IDLE)
    expect(await findings()).toContain('error broker_down')
  })

  test('has three seconds to reconnect to its peers', async () => {
    setState(3, 'maintenance')
    setState(3, 'active')
    const unlinked = { ...leading(), links: { broken: [3], silent: [] } }
    onFirstBroker(() => (elapsedMs < 1500 ? unlinked : leading()))
    expect(await findings()).toEqual([])
    onFirstBroker(() => unlinked)
    expect(await findings()).toEqual(['error link_broken'])
  })

  test.each([
    [5 * MINUTE_MS - 1, []],
    [5 * MINUTE_MS, ['error broker_out_of_sync']],
  ])('that is out of sync %i ms later has the errors %j', async (agoMs, errors) => {
    setState(3, 'maintenance', 10 * MINUTE_MS)
    setState(3, 'active', agoMs)
    onFirstBroker(() => leading([1, 2], [3]))
    jest.spyOn(History.prototype, 'outOfSync', 'get').mockReturnValue([3])
    expect((await findings()).filter((one) => one.startsWith('error'))).toEqual(errors)
  })
})

describe('a broker in maintenance', () => {
  test('is a warning after 15 minutes, until its maintenance ends', async () => {
    setState(2, 'maintenance', 15 * MINUTE_MS)
    setState(3, 'maintenance', 15 * MINUTE_MS - 1)
    setState(2, 'maintenance')
    expect((await stats.health()).problems).toMatchObject([
      {
        kind: 'broker_in_maintenance',
        severity: 'warning',
        summary: 'Broker 2 has been in maintenance for 15 min',
        detail: expect.stringContaining('sluice broker maintenance 2 --off'),
      },
    ])
    setState(2, 'active')
    setState(2, 'maintenance')
    expect(await findings()).toEqual([])
  })

  test('is still reported when the audit trail has evicted the start of its maintenance', async () => {
    setState(2, 'maintenance', 15 * MINUTE_MS)
    for (let i = 0; i < AUDIT_EVENTS_PER_CATEGORY_MAX; i++) setState(3, 'active')
    expect((await stats.health()).problems).toMatchObject([{ summary: 'Broker 2 is still in maintenance' }])
  })
})
