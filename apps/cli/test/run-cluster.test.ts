import { fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmdirSync, truncateSync, writeFileSync } from 'node:fs'
import { BlockList, createServer, Server } from 'node:net'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { freePort } from './free-port.js'
import { readClusterFile, writeClusterFile } from '../src/data-directory/cluster-file.js'
import type { DatabaseServer } from '../src/supervisor/database-server.js'
import { kafkaPortRequest } from '../src/supervisor/kafka-listener.js'
import { isAlive } from '../src/supervisor/signal-process.js'
import { readKeyFile } from '../src/data-directory/admin-key.js'
import { runCluster, type StartParts } from '../src/commands/start-command.js'
import { describeStatus } from '../src/commands/status-command.js'
import { fixtureScripts, shortTimes, TestClock, World } from './world.js'

let world: World
let stop: AbortController
let running: Promise<void> | undefined
let occupant: Server | undefined

beforeEach(() => {
  world = new World()
  stop = new AbortController()
  running = undefined
  occupant = undefined
})

afterEach(async () => {
  stop.abort()
  await running?.catch(() => undefined)
  occupant?.close()
  world.remove()
})

async function parts(databases: DatabaseServer = world.databaseServer): Promise<StartParts> {
  const port = await freePort()
  return {
    settings: {
      dataDirectory: world.directory,
      host: '127.0.0.1',
      port,
      kafkaPort: 0,
      access: { isOpen: false, hasClientKey: false, browsers: { allowedOrigins: [], allowedHosts: [] } },
      clusterUrl: '',
      accessKey: '',
      brokerCount: 3,
      readManagerCount: 2,
      writeManagerCount: 1,
      loadBalancerCount: 1,
      databaseUrls: [],
      databasePrefix: 'sluice_broker_',
      postgresWalBytes: 2 ** 30,
      ...shortTimes,
    },
    scripts: fixtureScripts,
    baseEnv: world.env,
    openDatabases: () => Promise.resolve(databases),
    terminal: world.terminal,
    clock: systemClock,
  }
}

/** Waits for a condition or the end of the cluster. Polling stops in both cases, because its timer keeps Jest from exiting. */
async function whileRunning(probe: () => boolean): Promise<void> {
  let hasEnded = false
  await Promise.race([running?.finally(() => (hasEnded = true)), until(() => hasEnded || probe(), 20_000)])
}

/** Resolves when the banner is shown. */
async function start(given: StartParts): Promise<void> {
  running = runCluster(given, stop.signal, () => undefined)
  await whileRunning(() => world.printed.includes('Sluice is ready'))
}

const state = () => readClusterFile(join(world.directory, 'cluster.json'))!
const pids = (): number[] =>
  state().processes.flatMap(({ kind, pid }) => (pid === null || kind === 'supervisor' ? [] : [pid]))

const hour = 3_600_000

test('on a full disk, the WAL reserves are freed before PostgreSQL starts', async () => {
  const log = join(world.directory, 'broker-2', 'log')
  const reserve = join(log, 'wal-reserve')
  mkdirSync(log, { recursive: true })
  writeFileSync(reserve, '')
  // A sparse file that is larger than any test disk's free space.
  truncateSync(reserve, 2 ** 40)
  let hadReserve: boolean | undefined
  const given = await parts()
  await start({
    ...given,
    openDatabases: (...args) => {
      hadReserve = existsSync(reserve)
      return given.openDatabases(...args)
    },
  })
  expect(hadReserve).toBe(false)
})

test('the cluster secret is generated once, and not if the settings have one', async () => {
  const file = join(world.directory, 'cluster.secret')
  const given = await parts()
  const run = async (env: Readonly<Record<string, string>>): Promise<void> => {
    stop = new AbortController()
    const baseEnv = { ...given.baseEnv, ...env }
    await runCluster({ ...given, baseEnv, onReady: () => stop.abort() }, stop.signal, () => undefined)
  }
  await run({ SLUICE_CLUSTER_SECRET: 's'.repeat(32) })
  expect(existsSync(file)).toBe(false)
  await run({})
  const secret = readKeyFile(file)
  expect(secret).toMatch(/^[0-9a-f]{64}$/)
  await run({})
  expect(readKeyFile(file)).toBe(secret)
})

describe('a cluster on a public address', () => {
  // Makes 127.0.0.1 count as public, so that the test listens only on loopback.
  beforeEach(() => void jest.spyOn(BlockList.prototype, 'check').mockReturnValue(false))
  afterEach(() => void jest.restoreAllMocks())

  test('starts with --access-control, and afterwards with the admin key that it created', async () => {
    const given = await parts()
    await expect(start(given)).rejects.toThrow('clients need no key')
    await start({ ...given, accessControl: true })
    stop.abort()
    await running
    stop = new AbortController()
    const ready = Promise.withResolvers<string>()
    running = runCluster({ ...given, onReady: () => ready.resolve('ready') }, stop.signal, () => undefined)
    expect(await Promise.race([running, ready.promise])).toBe('ready')
  })

  test('starts with a JWKS URL, and its banner says https with TLS', async () => {
    const given = await parts()
    const env = { SLUICE_JWT_JWKS_URL: 'https://127.0.0.1:1/keys', LOAD_BALANCER_TLS_CERT_FILE: 'cert.pem' }
    await start({ ...given, baseEnv: { ...given.baseEnv, ...env } })
    expect(world.printed).toContain(`Sluice is ready: https://127.0.0.1:${given.settings.port}`)
    expect(world.printed).toContain('(admin key)')
  })
})

describe('a cluster on a slow machine', () => {
  test('starts however long PostgreSQL takes', async () => {
    const clock = new TestClock()
    const server = Promise.withResolvers<DatabaseServer>()
    world.order('write-manager', 'late')
    const given = { ...(await parts()), clock, openDatabases: () => server.promise }
    running = runCluster(given, stop.signal, () => undefined)
    await whileRunning(() => world.events.includes('started write-manager'))
    clock.advance(hour)
    server.resolve(world.databaseServer)
    await whileRunning(() => world.printed.includes('brokers ready 3/3'))
    // The write manager fails a few readiness checks, and the hour that it has waited does not count against it.
    const readBefore = clock.readCount
    await whileRunning(() => clock.readCount > readBefore + 10)
    world.order('write-manager', '')
    await whileRunning(() => world.printed.includes('Sluice is ready'))
    expect(world.printed).toContain('Sluice is ready')
  })

  test('names the process that held the start up, and not one that waited for it', async () => {
    const clock = new TestClock()
    world.order('write-manager', 'late')
    world.order('broker-2', 'late')
    const start = runCluster({ ...(await parts()), clock }, stop.signal, () => undefined)
    start.catch(() => undefined)
    running = start
    const logOf = (name: string): string => readFileSync(join(world.directory, 'logs', `${name}.log`), 'utf8')
    await until(() => world.printed.includes('brokers ready 2/3'), 20_000)
    // A first log line counts as progress, and would restart the timeout.
    await until(
      () =>
        state().processes.every(
          ({ name, kind }) => kind === 'supervisor' || logOf(name).includes('listening'),
        ),
      20_000,
    )
    clock.advance(hour)
    await expect(start).rejects.toThrow(/^broker-2 was not ready within .* SLUICE_START_TIMEOUT_MS/)
  })
})

describe('the Kafka listeners of a cluster', () => {
  const kafkaPorts = (): number[] => state().processes.flatMap(({ kafka }) => kafka?.port ?? [])

  async function partsWith(settings: Partial<StartParts['settings']>): Promise<StartParts> {
    const given = await parts()
    return { ...given, settings: { ...given.settings, brokerCount: 1, readManagerCount: 1, ...settings } }
  }

  async function brokerEnv(): Promise<unknown> {
    const { port } = state().processes.find(({ kind }) => kind === 'broker')!
    const response = await fetch(`http://127.0.0.1:${port!}/env`)
    return ((await response.json()) as { env: unknown }).env
  }

  async function restart(given: StartParts): Promise<void> {
    stop.abort()
    await running
    stop = new AbortController()
    const ready = Promise.withResolvers<undefined>()
    running = runCluster({ ...given, onReady: () => ready.resolve(undefined) }, stop.signal, () => undefined)
    await Promise.race([running, ready.promise])
  }

  test('use the chosen port and host, which the banner and the status show', async () => {
    const kafkaPort = await freePort()
    await start(await partsWith({ kafkaPort, kafkaAdvertisedHost: 'localhost' }))
    expect(await brokerEnv()).toMatchObject({
      BROKER_KAFKA_LISTENERS: `default://127.0.0.1:${kafkaPort}`,
      BROKER_KAFKA_ADVERTISED_LISTENERS: `default://localhost:${kafkaPort}`,
    })
    expect(world.printed).toContain(`kafka    localhost:${kafkaPort} (bootstrap server)`)
    expect(describeStatus(world.directory).lines).toContain(`Kafka bootstrap servers localhost:${kafkaPort}`)
  })

  test('can be turned off, whatever the environment says', async () => {
    const given = await partsWith({ kafkaPort: 'off' })
    await start({ ...given, baseEnv: { ...given.baseEnv, BROKER_KAFKA_LISTENERS: 'own://127.0.0.1:0' } })
    expect(await brokerEnv()).toMatchObject({ BROKER_KAFKA_LISTENERS: '' })
    expect(world.printed).not.toContain('bootstrap server')
  })

  test('keep their ports across restarts, and report a move from a port that is in use', async () => {
    const given = await partsWith({ brokerCount: 2 })
    await start(given)
    const [first, second] = kafkaPorts()
    await restart(given)
    expect(kafkaPorts()).toEqual([first, second])
    occupant = createServer().listen(first, '127.0.0.1')
    await once(occupant, 'listening')
    await restart(given)
    const [moved, kept] = kafkaPorts()
    expect(kept).toBe(second)
    expect(world.printed).toContain(
      `port ${first!} is in use, so the Kafka listener of broker-1 uses port ${moved!}`,
    )
  })

  test('fail the start if a chosen port is in use, is the public port or is out of range', async () => {
    const kafkaPort = await freePort()
    const starting = async (settings: Partial<StartParts['settings']>): Promise<void> =>
      runCluster(await partsWith(settings), stop.signal, () => undefined)
    await expect(starting({ kafkaPort, port: kafkaPort })).rejects.toThrow('which is the public port')
    await expect(starting({ kafkaPort: 65_535, brokerCount: 2 })).rejects.toThrow('which is above 65535')
    occupant = createServer().listen(kafkaPort, '127.0.0.1')
    await once(occupant, 'listening')
    await expect(starting({ kafkaPort })).rejects.toThrow(
      `The Kafka listener of broker-1 needs port ${kafkaPort}, which is in use or privileged; choose other Kafka ports with --kafka-port`,
    )
  })

  test('prefer the ports from 9092, except the public port', () => {
    const shape = { firstPort: undefined, advertisedHost: '127.0.0.1' }
    const preferred = [1, 2, 3].map(
      (number) =>
        kafkaPortRequest(shape, { host: '127.0.0.1', port: 9093 }, { name: 'b', number }, new Map())
          .preferred,
    )
    expect(preferred).toEqual([[9092], [], [9094]])
  })
})

describe('a cluster', () => {
  test('starts every process, prints its address, and stops in order, leaving no process', async () => {
    const given = await parts()
    await start(given)
    expect(state().processes.map(({ name }) => name)).toEqual([
      'supervisor',
      'broker-1',
      'broker-2',
      'broker-3',
      'write-manager',
      'read-manager-1',
      'read-manager-2',
      'load-balancer',
    ])
    expect(world.databases).toEqual(['sluice_broker_1', 'sluice_broker_2', 'sluice_broker_3'])
    expect(world.printed).toContain('brokers ready 3/3')
    expect(world.printed).toContain(`Sluice is ready: http://127.0.0.1:${given.settings.port}`)
    expect(describeStatus(world.directory)).toMatchObject({ running: true })
    const all = pids()
    stop.abort()
    await running
    expect(all.filter(isAlive)).toEqual([])
    const stopped = world.events.filter((event) => event.startsWith('stopped'))
    expect(stopped[0]).toBe('stopped load-balancer')
    expect(stopped.slice(1, 4).sort()).toEqual([
      'stopped read-manager-1',
      'stopped read-manager-2',
      'stopped write-manager',
    ])
    expect(stopped.slice(4, 7).sort()).toEqual(['stopped broker-1', 'stopped broker-2', 'stopped broker-3'])
    expect(stopped[7]).toBe('stopped postgres')
    expect(existsSync(join(world.directory, 'sluice.lock'))).toBe(false)
    expect(describeStatus(world.directory)).toMatchObject({ running: false })
  })

  test('keeps its id and its ports over a restart', async () => {
    const given = await parts()
    await start(given)
    const before = state()
    stop.abort()
    await running
    stop = new AbortController()
    running = runCluster(given, stop.signal, () => undefined)
    await until(() => world.printed.split('Sluice is ready').length === 3, 20_000)
    expect(state().clusterId).toBe(before.clusterId)
    const ports = (from: typeof before): (number | null)[] => from.processes.map(({ port }) => port)
    expect(ports(state())).toEqual(ports(before))
  })

  test('that ran before starts without a failing broker and keeps restarting it, unless all brokers fail', async () => {
    const given = await parts()
    await start(given)
    stop.abort()
    await running
    world.order('broker-2', 'fail')
    stop = new AbortController()
    running = runCluster(given, stop.signal, () => undefined)
    await until(() => world.printed.split('Sluice is ready').length === 3, 20_000)
    expect(world.printed).toContain('broker-2 cannot start')
    expect(world.printed).toContain('docs/operating/recovery.md')
    world.order('broker-2', '')
    await until(() => world.printed.includes('broker-2 is ready again'), 20_000)
    stop.abort()
    await running
    for (const id of [1, 2, 3]) world.order(`broker-${id}`, 'fail')
    stop = new AbortController()
    await expect(runCluster(given, stop.signal, () => undefined)).rejects.toThrow(
      /broker-\d exited with code/,
    )
  })

  test('that ran before starts without a failing manager if another one serves', async () => {
    world.order('read-manager-2', 'fail')
    await start(await parts())
    expect(world.printed).toContain('read-manager-2 cannot start')
    world.order('read-manager-2', '')
    await until(() => world.printed.includes('read-manager-2 is ready again'), 20_000)
  })

  test('keeps running when its state file and logs cannot be written, and writes them later', async () => {
    // A path of the wrong type makes writes fail, as a full disk does.
    writeFileSync(join(world.directory, 'logs'), '')
    const given = await parts()
    await start(given)
    expect(world.printed.split('logs cannot be written to').length).toBe(2)
    const draft = join(world.directory, `cluster.json.${process.pid}.tmp`)
    mkdirSync(draft)
    const pidOf = (): number | null => state().processes.find(({ name }) => name === 'broker-1')!.pid
    const before = pidOf()!
    const printedBefore = world.printed.length
    process.kill(before, 'SIGKILL')
    await until(() => world.printed.includes('broker-1 is ready again', printedBefore), 10_000)
    expect(world.printed.split('cluster.json cannot be written').length).toBe(2)
    expect(pidOf()).toBe(before)
    rmdirSync(draft)
    await until(() => pidOf() !== before && isAlive(pidOf()!), 10_000)
    stop.abort()
    await running
  })

  test('tells the processes about each other', async () => {
    await start(await parts())
    const { clusterId, processes } = state()
    const portOf = (name: string): number => processes.find((entry) => entry.name === name)!.port!
    const envOf = async (name: string): Promise<Record<string, string>> => {
      const response = await fetch(`http://127.0.0.1:${portOf(name)}/env`)
      return ((await response.json()) as { env: Record<string, string> }).env
    }
    const brokers = [1, 2, 3].map((id) => `127.0.0.1:${portOf(`broker-${id}`)}`)
    expect(await envOf('broker-2')).toMatchObject({
      SLUICE_CLUSTER_ID: clusterId,
      BROKER_ID: '2',
      BROKER_DATABASE_URL: 'postgres://nobody@127.0.0.1:1/sluice_broker_2',
      SLUICE_BOOTSTRAP_BROKERS: brokers.map((address, index) => `${index + 1}=${address}`).join(','),
    })
    expect(await envOf('read-manager-1')).toMatchObject({
      SLUICE_BROKERS: brokers.join(','),
      READ_MANAGER_ID: '1',
    })
    expect(await envOf('load-balancer')).toMatchObject({
      LOAD_BALANCER_WRITE_MANAGERS: `http://127.0.0.1:${portOf('write-manager')}`,
      LOAD_BALANCER_READ_MANAGERS: `http://127.0.0.1:${portOf('read-manager-1')},http://127.0.0.1:${portOf('read-manager-2')}`,
    })
  })

  test('runs and configures several instances of the managers and load balancers', async () => {
    const given = await parts()
    const settings = { ...given.settings, writeManagerCount: 2, loadBalancerCount: 2 }
    await start({ ...given, settings })
    const { processes } = state()
    const named = (name: string) => processes.find((entry) => entry.name === name)!
    const writePorts = ['write-manager', 'write-manager-2'].map((name) => named(name).port!)
    for (const name of ['load-balancer', 'load-balancer-2']) {
      const response = await fetch(`http://127.0.0.1:${named(name).port}/env`)
      const { env } = (await response.json()) as { env: Record<string, string> }
      expect(env).toMatchObject({
        LOAD_BALANCER_PORT: String(named(name).port),
        LOAD_BALANCER_WRITE_MANAGERS: writePorts.map((port) => `http://127.0.0.1:${port}`).join(','),
      })
    }
    expect(named('load-balancer')).toMatchObject({ id: 1, port: settings.port })
    expect(named('load-balancer-2')).toMatchObject({ kind: 'load-balancer', id: 2 })
    expect(new Set(processes.map(({ port }) => port)).size).toBe(processes.length)
    expect(world.printed).toContain(`and at: http://127.0.0.1:${named('load-balancer-2').port}`)
    const all = pids()
    stop.abort()
    await running
    expect(all.filter(isAlive)).toEqual([])
  })

  test('starts nothing when the range of inner ports is too small', async () => {
    const given = await parts()
    const settings = { ...given.settings, innerPorts: { first: 29_900, last: 29_902 } }
    await expect(start({ ...given, settings })).rejects.toThrow('No port from 29900 to 29902 is free')
  })

  test('restarts a killed process, and updates the state file', async () => {
    await start(await parts())
    const pidOf = (): number | null => state().processes.find(({ name }) => name === 'broker-1')!.pid
    const before = pidOf()!
    process.kill(before, 'SIGKILL')
    await until(() => world.printed.includes('broker-1 is ready again'), 10_000)
    expect(pidOf()).not.toBe(before)
    expect(world.printed).toContain('broker-1 was killed by SIGKILL; restarting it')
  })

  test('writes one log per process, and formats it for the terminal', async () => {
    await start(await parts())
    const log = readFileSync(join(world.directory, 'logs', 'broker-1.log'), 'utf8')
    expect(JSON.parse(log.split('\n')[0]!)).toMatchObject({ msg: 'listening' })
    const pid = state().processes.find(({ name }) => name === 'write-manager')!.pid!
    process.kill(pid, 'SIGKILL')
    await until(
      () => /\d\d:\d\d:\d\d\.\d{3} write-manager {3}INFO {2}listening port=\d+/.test(world.printed),
      10_000,
    )
  })
})

describe('a cluster that has one broker', () => {
  /** Writes node.json as a broker does after it has joined. */
  function noteBroker(id: number, bootstrapMembers: readonly { readonly id: number }[]): void {
    const directory = join(world.directory, `broker-${id}`)
    mkdirSync(directory, { recursive: true })
    const identity = {
      clusterId: state().clusterId,
      brokerId: id,
      isPlaced: true,
      founders: bootstrapMembers,
    }
    writeFileSync(join(directory, 'node.json'), JSON.stringify(identity))
  }

  async function again(given: StartParts, brokerCount: number, keepsBrokers = false): Promise<void> {
    stop.abort()
    await running
    const starts = world.printed.split('Sluice is ready').length
    stop = new AbortController()
    running = runCluster(
      { ...given, keepsBrokers, settings: { ...given.settings, brokerCount } },
      stop.signal,
      () => undefined,
    )
    await whileRunning(() => world.printed.split('Sluice is ready').length > starts)
  }

  const brokers = (): string[] =>
    state().processes.flatMap(({ kind, name }) => (kind === 'broker' ? name : []))

  test('gets two more when it is started with three, keeps them, and is not started with fewer', async () => {
    const given = await parts()
    const one = { ...given, settings: { ...given.settings, brokerCount: 1 } }
    await start(one)
    noteBroker(1, [{ id: 1 }])
    await again(one, 3)
    expect(world.events.filter((event) => event.startsWith('added'))).toEqual([
      'added 2 by write-manager',
      'added 3 by write-manager',
    ])
    expect(brokers()).toEqual(['broker-1', 'broker-2', 'broker-3'])
    const port = state().processes.find(({ name }) => name === 'broker-2')!.port!
    const { env } = (await (await fetch(`http://127.0.0.1:${port}/env`)).json()) as {
      env: Record<string, string>
    }
    expect(env).toMatchObject({ BROKER_ID: '', SLUICE_BOOTSTRAP_BROKERS: '' })

    noteBroker(2, [])
    noteBroker(3, [])
    await again(one, 1, true)
    expect(brokers()).toEqual(['broker-1', 'broker-2', 'broker-3'])
    expect(world.events.filter((event) => event.startsWith('added'))).toHaveLength(2)
    await expect(again(one, 2)).rejects.toThrow(
      /has 3 brokers \(1, 2, 3\), so it cannot start with 2\..*sluice broker remove 3/,
    )
  })
})

describe('a start that cannot succeed', () => {
  test('shows why when a process fails, and leaves nothing running', async () => {
    world.order('broker-2', 'fail')
    await expect(runCluster(await parts(), stop.signal, () => undefined)).rejects.toThrow(
      'broker-2 exited with code 3',
    )
    expect(pids().filter(isAlive)).toEqual([])
    expect(world.events).toContain('stopped postgres')
    expect(existsSync(join(world.directory, 'sluice.lock'))).toBe(false)
  })

  test('says what to do when another program has the public port', async () => {
    const given = await parts()
    occupant = createServer().listen(given.settings.port, '127.0.0.1')
    await once(occupant, 'listening')
    await expect(runCluster(given, stop.signal, () => undefined)).rejects.toThrow(
      new RegExp(
        `^Port ${given.settings.port} is in use by another program; choose another one, for example: SLUICE_PORT=`,
      ),
    )
  })

  test('names the settings that a new cluster needs on a public address, where an older cluster still starts', async () => {
    const given = await parts()
    // 127.0.0.1 counts as public, and `listen` fails as it does for an address of another machine.
    const starting = async (): Promise<void> => {
      const check = jest.spyOn(BlockList.prototype, 'check').mockReturnValue(false)
      const listen = jest.spyOn(Server.prototype, 'listen').mockImplementation(function (this: Server) {
        this.emit('error', Object.assign(new Error('address not available'), { code: 'EADDRNOTAVAIL' }))
        return this
      })
      try {
        await runCluster(given, stop.signal, () => undefined)
      } finally {
        listen.mockRestore()
        check.mockRestore()
      }
    }
    await expect(starting()).rejects.toThrow(/SLUICE_HOST=127\.0\.0\.1 is reachable.*SLUICE_ADMIN_KEY/)
    await start(given)
    stop.abort()
    await running
    stop = new AbortController()
    const { clusterId } = readClusterFile(join(world.directory, 'cluster.json'))!
    mkdirSync(join(world.directory, 'broker-1'), { recursive: true })
    // As version 0.2.0 writes it.
    const identity = { clusterId, brokerId: 1, isPlaced: true, founders: [], version: '0.2.0' }
    writeFileSync(join(world.directory, 'broker-1', 'node.json'), JSON.stringify(identity))
    await expect(starting()).rejects.toThrow(
      'SLUICE_HOST=127.0.0.1 is not an address of this machine (EADDRNOTAVAIL)',
    )
  })

  test('names the pid of a cluster that is already running', async () => {
    const given = await parts()
    await start(given)
    await expect(runCluster(given, stop.signal, () => undefined)).rejects.toThrow(
      `This cluster is already running on http://127.0.0.1:${given.settings.port} as process ${process.pid}`,
    )
  })

  test('stops everything when it is cancelled', async () => {
    world.order('load-balancer', 'late')
    running = runCluster(await parts(), stop.signal, () => undefined)
    await until(() => world.printed.includes('brokers ready 3/3'), 20_000)
    const all = pids()
    stop.abort()
    await running
    expect(all.length).toBe(7)
    expect(all.filter(isAlive)).toEqual([])
  })

  test("fails with the database server's error", async () => {
    const given = { ...(await parts()), openDatabases: () => Promise.reject(new Error('no PostgreSQL here')) }
    await expect(runCluster(given, stop.signal, () => undefined)).rejects.toThrow('no PostgreSQL here')
    expect(pids().filter(isAlive)).toEqual([])
  })
})

describe('what an earlier run left behind', () => {
  test('is stopped before a new start', async () => {
    const given = await parts()
    const clusterId = 'a'.repeat(32)
    const orphanPort = await freePort()
    const orphan = fork(fixtureScripts.broker, [`--cluster=${clusterId}`, '--name=broker-1'], {
      env: { ...world.env, BROKER_PORT: String(orphanPort) },
      execArgv: [],
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    })
    await until(() => existsSync(join(world.directory, 'events')), 10_000)
    const entry = { name: 'broker-1', kind: 'broker', id: 1, pid: orphan.pid!, port: orphanPort } as const
    // This process has the pid of a leftover, but not its command line.
    const stranger = { name: 'broker-2', kind: 'broker', id: 2, pid: process.pid, port: 1 } as const
    const { host, port } = given.settings
    writeClusterFile(join(world.directory, 'cluster.json'), {
      version: 1,
      clusterId,
      host,
      port,
      postgresUrl: null,
      processes: [entry, stranger],
    })
    await start(given)
    expect(isAlive(orphan.pid!)).toBe(false)
    expect(world.printed).toContain(
      `stopping processes left over from an earlier run: broker-1 (${orphan.pid!})`,
    )
    expect(state().clusterId).toBe(clusterId)
    expect(state().processes.find(({ name }) => name === 'broker-1')!.port).toBe(orphanPort)
  })
})
