import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { RpcMethod } from '@sluice/contracts'
import { systemRandom } from '@sluice/foundation'
import { ClusterSecrets, type RpcIdentity, RpcLink } from '@sluice/rpc'
import { Api } from '../../src/harness/api.js'
import { launchOf, relaunch, sluice } from '../../src/harness/command.js'
import { ExtraBroker } from '../../src/harness/extra-broker.js'
import { type ClusterProcess, freePort, LocalCluster, until } from '../../src/index.js'
import { prometheusTargets } from '../../src/harness/prometheus.js'

const WRONG = 'this-is-not-the-secret-of-the-cluster'

describe('`sluice start` without settings', () => {
  let cluster: LocalCluster
  const secretFile = (): string => path.join(cluster.dataDirectory, 'cluster.secret')

  beforeAll(async () => {
    cluster = await LocalCluster.start({ single: true, brokers: 1, env: { SLUICE_CLUSTER_SECRET: '' } })
  })
  afterAll(() => cluster.destroy())

  test('generates a private secret, which its internal ports require, and its commands find', async () => {
    expect((await stat(secretFile())).mode & 0o777).toBe(0o600)
    await cluster.api.must('POST', '/topics/orders/messages', { message: 'first' })
    for (const kind of ['broker', 'write-manager', 'read-manager']) {
      const response = await fetch(`http://127.0.0.1:${cluster.process(kind).port}/topics`)
      expect(await response.json()).toMatchObject({ code: 'CLUSTER_SECRET_REQUIRED' })
    }
    expect(await sluice(['verify', '--data-dir', cluster.dataDirectory], os.tmpdir())).toMatchObject({
      code: 0,
    })
  })

  test('generates one for an existing directory, and shares it with the brokers that are added', async () => {
    await cluster.down()
    await rm(secretFile())
    await cluster.up(2)
    expect(cluster.output).toContain('added to the cluster, as broker 2')
    const { port } = await cluster.startExtraBroker()
    expect(await cluster.api.post('/broker', { port })).toMatchObject({ status: 200, body: { broker_id: 3 } })
    expect(JSON.stringify(await cluster.api.must('GET', '/topics/orders/messages'))).toContain('first')
  })
})

describe('a cluster with a secret', () => {
  let cluster: LocalCluster
  let directory: string
  let file: string
  let clusterId: string

  beforeAll(async () => {
    directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-secret-'))
    file = path.join(directory, 'made', 'cluster-secret')
    cluster = await LocalCluster.start({ env: { SLUICE_CLUSTER_SECRET_FILE: file } })
    clusterId = launchOf(cluster.process('write-manager')).env['SLUICE_CLUSTER_ID']!
  })

  afterAll(async () => {
    await cluster.destroy()
    await rm(directory, { recursive: true, force: true })
  })

  /** A message goes through every kind of process and connection. */
  async function works(topic: string): Promise<void> {
    const { api } = cluster
    const producer_id = await api.registerProducer(topic)
    const consumer_id = await api.registerConsumer(topic)
    await api.must('POST', '/producer/produce', { producer_id, topic_name: topic, message: topic })
    const response = await api.must('GET', '/consumer/consume', { consumer_id, topic_name: topic })
    expect(response['message']).toBe(topic)
  }

  test('works with the secret that `sluice start` generated, which only its owner can read', async () => {
    await works('orders')
    expect((await stat(file)).mode & 0o777).toBe(0o600)
  })

  test.each([
    ['without the secret', undefined],
    ['with a wrong one', WRONG],
  ])('rejects every RPC from a process %s', async (_, secret) => {
    const credentials = secret === undefined ? undefined : { secrets: ClusterSecrets.parse(secret) }
    const callers: readonly RpcIdentity[] = [
      { clusterId, nodeId: 'broker-2', role: 'broker' },
      { clusterId, nodeId: 'write-manager-1', role: 'manager' },
      { clusterId: '', nodeId: 'admin', role: 'admin' },
    ]
    const ask = async (
      { port }: ClusterProcess,
      identity: RpcIdentity,
      methods: readonly number[],
    ): Promise<void> => {
      const link = new RpcLink({
        host: '127.0.0.1',
        port,
        identity: { ...identity, credentials },
        random: systemRandom(),
      })
      try {
        for (const method of methods)
          await expect(link.request(method, Buffer.from('{}'), { timeoutMs: 10_000 })).rejects.toMatchObject({
            code: 'UNTRUSTED',
            outcome: 'no',
          })
      } finally {
        await link.close()
      }
    }
    const processes = cluster.processes()
    const brokers = processes.filter(({ kind }) => kind === 'broker')
    const managers = processes.filter(({ kind }) => kind.endsWith('-manager'))
    expect([brokers.length, managers.length]).toEqual([3, 3])
    await Promise.all([
      ...callers.map((caller) => ask(brokers[0]!, caller, Object.values(RpcMethod))),
      ...brokers.map((broker) => ask(broker, callers[0]!, [RpcMethod.NODE_INFO])),
      ...managers.map((manager) =>
        ask(manager, { clusterId: '', nodeId: 'load-balancer', role: 'load-balancer' }, [1, 3]),
      ),
    ])
    await works(`after-${String(secret).slice(0, 4)}`)
  })

  test("serves only health checks at a broker's HTTP port without the secret", async () => {
    const api = new Api(cluster.process('broker').port)
    try {
      for (const [method, route] of [
        ['GET', '/status'],
        ['GET', '/recovery'],
        ['GET', '/recovery/transactions'],
        ['POST', '/recovery/groups'],
        ['POST', '/recovery/record'],
        ['POST', '/verify'],
        ['GET', '/removal?broker_id=1'],
      ] as const)
        expect(await api.raw(method, route, method === 'GET' ? undefined : '{}')).toMatchObject({
          status: 401,
          body: { code: 'CLUSTER_SECRET_REQUIRED' },
        })
      for (const route of ['/health/live', '/health/ready'])
        expect(await api.get(route)).toMatchObject({ status: 200 })
    } finally {
      api.close()
    }
  })

  test('is scraped by Prometheus with the example configuration, brokers included, although it has no keys', async () => {
    const targets = await prometheusTargets(cluster.port)
    const running = cluster.processes().filter(({ kind }) => kind !== 'postgres')
    expect(Object.fromEntries(targets.map(({ scrapeUrl, lastError }) => [scrapeUrl, lastError]))).toEqual(
      Object.fromEntries(running.map(({ port }) => [`http://127.0.0.1:${port}/metrics`, ''])),
    )
  }, 120_000)

  test('can be managed only by commands that know the secret', async () => {
    const verify = ['verify', '--data-dir', cluster.dataDirectory]
    const own = process.env['SLUICE_CLUSTER_SECRET_FILE']
    process.env['SLUICE_CLUSTER_SECRET_FILE'] = file
    try {
      expect(await sluice(verify, directory)).toMatchObject({ code: 0 })
    } finally {
      if (own === undefined) delete process.env['SLUICE_CLUSTER_SECRET_FILE']
      else process.env['SLUICE_CLUSTER_SECRET_FILE'] = own
    }
    const { code, output } = await sluice(verify, directory)
    expect(code).toBe(2)
    expect(output).toContain('this request requires the cluster secret')
  })

  test('admits a broker only with the right secret', async () => {
    const other = path.join(directory, 'other')
    await writeFile(other, WRONG)
    const add = (port: number) => cluster.api.post('/broker', { port })
    const stranger = await ExtraBroker.start({
      dataDirectory: cluster.dataDirectory,
      env: { ...cluster.env, SLUICE_CLUSTER_SECRET_FILE: other },
    })
    try {
      expect(await add(stranger.port)).toMatchObject({ status: 409, body: { code: 'BROKER_REFUSED' } })
    } finally {
      await stranger.stop()
    }
    const friend = await ExtraBroker.start(cluster)
    try {
      expect(await add(friend.port)).toMatchObject({ status: 200, body: { broker_id: 4 } })
    } finally {
      await friend.stop()
    }
    await works('with-four')
  })

  test('shows its secret in no log and no list of processes', async () => {
    const secret = (await readFile(file, 'utf8')).trim()
    expect(secret).toMatch(/^[0-9a-f]{64}$/)
    const logs = path.join(cluster.dataDirectory, 'logs')
    const shown = [
      cluster.output,
      ...(await Promise.all((await readdir(logs)).map((name) => readFile(path.join(logs, name), 'utf8')))),
      ...cluster.processes().flatMap((process) => launchOf(process).args),
    ].join('\n')
    expect(shown).toContain('broker-1')
    expect(shown).not.toContain(secret)
    expect(shown).not.toContain('do not trust each other')
  })

  test('has no public load balancer without access control, unless a setting allows it', async () => {
    const launch = launchOf(cluster.process('load-balancer'))
    const port = await freePort()
    const settings = { LOAD_BALANCER_PORT: String(port), LOAD_BALANCER_PUBLISHED_HOST: '192.0.2.1' }
    const { code, output } = await relaunch(launch, settings, AbortSignal.timeout(60_000))
    expect(code).toBe(1)
    expect(output).toContain('LOAD_BALANCER_PUBLISHED_HOST=192.0.2.1 is reachable from other machines')
    const kill = new AbortController()
    const ended = relaunch(launch, { ...settings, SLUICE_ACCESS: 'open' }, kill.signal)
    const api = new Api(port)
    try {
      const isReady = async (): Promise<boolean> => (await api.get('/health/ready')).status === 200
      await until(isReady, 30_000, () => 'the load balancer is not ready')
    } finally {
      api.close()
      kill.abort()
    }
    expect((await ended).output).not.toContain('other machines')
  })

  test('excludes a write manager with a wrong secret, which reports the reason', async () => {
    const launch = launchOf(cluster.process('write-manager'))
    const port = await freePort()
    const kill = new AbortController()
    const ended = relaunch(
      launch,
      { SLUICE_CLUSTER_SECRET_FILE: '', SLUICE_CLUSTER_SECRET: WRONG, WRITE_MANAGER_PORT: String(port) },
      kill.signal,
    )
    const api = new Api(port)
    try {
      const isNotReady = async (): Promise<boolean> => (await api.get('/health/ready')).status === 503
      await until(isNotReady, 30_000, () => 'the write manager does not answer')
      await works('beside-a-stranger')
      expect(await isNotReady()).toBe(true)
    } finally {
      api.close()
      kill.abort()
    }
    const { output } = await ended
    expect(output).toContain('do not trust each other')
    expect(output).not.toContain(WRONG)
  })
})
