import { until } from '@sluice/foundation/testing'
import { Api } from './api.js'

export interface ClusterProcess {
  readonly name: string
  readonly kind: string
  readonly id: number
  readonly pid: number
  readonly port: number
}

/** The options that real and simulated clusters share. */
export interface ClusterShape {
  readonly brokers?: number
  readonly env?: NodeJS.ProcessEnv
}

export type StartCluster = (shape?: ClusterShape) => Promise<Cluster>

/** An election takes a second or two, and longer on a busy machine. */
const ELECTION_LIMIT_MS = 30_000

/** A real or simulated cluster whose supervisor restarts the processes that exit. */
export abstract class Cluster {
  readonly port: number
  readonly api: Api
  /** Contains each broker's data directory, under the broker's name. */
  abstract readonly dataDirectory: string

  protected constructor(port: number) {
    this.port = port
    this.api = new Api(port)
  }

  /** The Kafka listeners as `host:port`, in broker order. A broker keeps its address when it restarts. */
  abstract get kafkaBrokers(): string[]

  /** Returns the running processes, except the supervisor and extra brokers. */
  abstract processes(): readonly ClusterProcess[]

  /** Returns what a process has logged, across its restarts. */
  abstract logOf(target: ClusterProcess): string

  abstract kill(target: ClusterProcess): void

  /** Kills a process, and keeps the supervisor from restarting it until `change` has finished. */
  abstract whileDown(target: ClusterProcess, change: () => Promise<void>): Promise<void>

  /** Starts a broker that waits to be added. It is destroyed with the cluster. */
  abstract startExtraBroker(): Promise<{ readonly port: number }>

  /** Counts the messages in a broker's database. */
  abstract countMessages(brokerId: number, topics: readonly string[]): Promise<number>

  abstract destroy(): Promise<void>

  /** Gives new groups five attempts without a backoff, for tests that fail jobs and are not about the default retries. */
  async retryImmediately(adminKey?: string): Promise<void> {
    const body = JSON.stringify({ default_retry: { max_deliveries: 5, retry_delay_ms: 0 } })
    const headers = adminKey === undefined ? {} : { authorization: `Bearer ${adminKey}` }
    const { status, body: response } = await this.api.raw('PATCH', '/settings', body, headers)
    if (status !== 200) throw new Error(`Could not set the default retries: ${JSON.stringify(response)}`)
  }

  process(kind: string, index = 0): ClusterProcess {
    const found = this.processes().filter((candidate) => candidate.kind === kind)[index]
    if (found === undefined) throw new Error(`no ${kind} ${index} in ${JSON.stringify(this.processes())}`)
    return found
  }

  /** Waits until a broker reports that it leads the partition, and returns that broker. */
  async leaderOf(partition: string): Promise<ClusterProcess> {
    let leader: ClusterProcess | undefined
    await until(
      async () => (leader = await this.#leaderNow(partition)) !== undefined,
      ELECTION_LIMIT_MS,
      () => `no broker leads ${partition}`,
    )
    return leader!
  }

  async #leaderNow(partition: string): Promise<ClusterProcess | undefined> {
    for (const broker of this.processes().filter((candidate) => candidate.kind === 'broker')) {
      const api = new Api(broker.port)
      try {
        const { body } = await api.get('/status')
        const partitions = body['partitions'] as { name: string; role: string }[]
        if (partitions.some((p) => p.name === partition && p.role === 'leader')) return broker
      } catch {
        // A dead broker leads nothing.
      } finally {
        api.close()
      }
    }
    return undefined
  }
}
