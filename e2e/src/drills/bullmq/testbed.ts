import { existsSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { Closers } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { freePort } from '../../harness/free-port.js'
import { LocalCluster } from '../../harness/local-cluster.js'
import { startRedis } from '../../harness/redis-server.js'
import type { Server } from './application/protocol.js'
import { Deployment } from './deployment.js'

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url))
const RECOVERY_LIMIT_MS = 120_000

export interface TestbedOptions {
  /** The root of another built checkout, whose cluster, client library and backend are tested. */
  readonly checkout?: string
  /** Runs three brokers, and kills the leader of the queue's topic once in each seed. */
  readonly killLeader?: boolean
  /** Tests a second Redis instead of Sluice. Any finding is then a bug in the test. */
  readonly redisOnly?: boolean
  /** The first of two consecutive ports for the servers. */
  readonly port?: number
  /** Receives a line for each step. */
  readonly trace?: (line: string) => void
}

/** The same application on Redis, which is the reference, and on the server under test. */
export class Testbed {
  readonly trace: (line: string) => void
  readonly #closers: Closers
  readonly #servers: readonly [Server, Server]
  readonly #cluster: LocalCluster | undefined
  readonly #killsLeader: boolean
  #deployments: readonly [Deployment, Deployment]
  #queue = ''

  private constructor(
    servers: readonly [Server, Server],
    cluster: LocalCluster | undefined,
    options: TestbedOptions,
    closers: Closers,
  ) {
    this.trace = options.trace ?? (() => {})
    this.#closers = closers
    this.#servers = servers
    this.#cluster = cluster
    this.#killsLeader = options.killLeader === true
    this.#deployments = this.#deploy()
    closers.add('applications', () => this.#stopApplications())
  }

  static async start(options: TestbedOptions = {}): Promise<Testbed> {
    const closers = new Closers()
    try {
      const port = options.port ?? (await freePort(2))
      const reference = { kind: 'redis', port } as const
      await startRedis(port, closers)
      if (options.redisOnly === true) {
        await startRedis(port + 1, closers)
        return new Testbed([reference, { kind: 'redis', port: port + 1 }], undefined, options, closers)
      }
      const cluster = await startCluster(port + 1, options)
      closers.add('cluster', () => cluster.destroy())
      const url = `http://127.0.0.1:${cluster.port}`
      const tested = { kind: 'sluice', url, checkout: path.resolve(options.checkout ?? ROOT) } as const
      return new Testbed([reference, tested], cluster, options, closers)
    } catch (error) {
      await closers.closeAll()
      throw error
    }
  }

  /** The reference, and the deployment under test. */
  get deployments(): readonly [Deployment, Deployment] {
    return this.#deployments
  }

  /** Opens a new queue in all processes. Its name must also be valid as a topic's name. */
  async open(queue: string): Promise<void> {
    this.#queue = queue
    await Promise.all(this.#deployments.map((deployment) => deployment.open(queue)))
  }

  /** Replaces all processes, because a seed that has failed can leave workers and calls behind. */
  async redeploy(): Promise<void> {
    await this.#stopApplications()
    this.#deployments = this.#deploy()
  }

  /** Changes the settings of the open queue's topic. Redis has no such settings. */
  async alterTopic(settings: Readonly<Record<string, number>>): Promise<void> {
    await this.#cluster?.api.must('PATCH', `/topics/${this.#queue}`, settings)
  }

  /** With `killLeader`, kills the leader of the open queue's topic. The supervisor restarts it. */
  async failOver(): Promise<void> {
    const cluster = this.#cluster
    if (cluster === undefined || !this.#killsLeader) return
    await until(
      () => cluster.processes().filter(({ kind }) => kind === 'broker').length === 3,
      RECOVERY_LIMIT_MS,
      () => 'a broker was not restarted',
    )
    const leader = await cluster.leaderOf(`${this.#queue}.1`)
    cluster.kill(leader)
    this.trace(`killed ${leader.name}`)
  }

  close(): Promise<void> {
    return this.#closers.closeAll()
  }

  #deploy(): [Deployment, Deployment] {
    const [reference, tested] = this.#servers
    const title = tested.kind === 'redis' ? 'the second Redis' : 'Sluice'
    return [new Deployment('Redis', reference), new Deployment(title, tested)]
  }

  async #stopApplications(): Promise<void> {
    await Promise.all(this.#deployments.map((deployment) => deployment.stop()))
  }
}

function startCluster(port: number, { checkout, killLeader }: TestbedOptions): Promise<LocalCluster> {
  const program = checkout === undefined ? undefined : path.resolve(checkout, 'apps/cli/dist/main.js')
  if (program !== undefined && !existsSync(program))
    throw new Error(
      `${program} does not exist. Pass the root of a checkout, and run npm run build there first.`,
    )
  return LocalCluster.start({
    port,
    ...(program !== undefined && { program }),
    ...(killLeader === true ? { env: { SLUICE_READ_MANAGER_COUNT: '1' } } : { brokers: 1, single: true }),
  })
}
