import { randomBytes } from 'node:crypto'
import path from 'node:path'
import type { App, Build } from './build.js'
import { MixedProcess } from './mixed-process.js'

/** What all machines of a cluster have in common. */
export interface MachineSetup {
  readonly clusterId: string
  /** The broker's port, followed by those of the write manager, read manager, load balancer and Kafka listener. */
  readonly port: number
  readonly directory: string
  readonly env: Readonly<Record<string, string>>
}

const APPS: readonly App[] = ['broker', 'write-manager', 'read-manager', 'load-balancer']

/** The four services on one loopback address, without a supervisor. Their settings name no other machine. */
export class LoopbackMachine {
  /** A change takes effect at the next launch. */
  host: string
  readonly #setup: MachineSetup
  readonly #postgresUrl: string
  readonly #isFirst: boolean
  readonly #name = `machine_${randomBytes(4).toString('hex')}`
  readonly #processes: readonly MixedProcess[]

  constructor(
    setup: MachineSetup,
    host: string,
    { postgresUrl, isFirst = false }: { readonly postgresUrl: string; readonly isFirst?: boolean },
  ) {
    this.#postgresUrl = postgresUrl
    this.host = host
    this.#setup = setup
    this.#isFirst = isFirst
    this.#processes = APPS.map(
      (app, i) => new MixedProcess({ app, name: app, port: setup.port + i, env: setup.env }),
    )
  }

  get dataDirectory(): string {
    return path.join(this.#setup.directory, this.#name)
  }

  launch(build: Build, apps = APPS): void {
    for (const one of this.#select(apps)) one.launch(build, this.#envOf(one.plan.app))
  }

  /** Stops responding without closing any connection. */
  freeze(): void {
    for (const one of this.#processes) one.freeze()
  }

  async kill(apps = APPS): Promise<void> {
    await Promise.all(this.#select(apps).map((one) => one.stop('SIGKILL')))
  }

  #select(apps: readonly App[]): readonly MixedProcess[] {
    return this.#processes.filter(({ plan }) => apps.includes(plan.app))
  }

  #envOf(app: App): Readonly<Record<string, string>> {
    const { host } = this
    const { clusterId, port } = this.#setup
    const prefix = app.toUpperCase().replace('-', '_')
    const address = { [`${prefix}_HOST`]: host, [`${prefix}_PORT`]: String(port + APPS.indexOf(app)) }
    if (app !== 'broker')
      return {
        ...address,
        SLUICE_CLUSTER_ID: clusterId,
        SLUICE_BROKERS: `${host}:${port}`,
        READ_MANAGER_EXPECT_FAULT_TOLERANCE: 'true',
        LOAD_BALANCER_WRITE_MANAGERS: `${host}:${port + 1}`,
        LOAD_BALANCER_READ_MANAGERS: `${host}:${port + 2}`,
        LOAD_BALANCER_DISCOVERY_PORT_OFFSETS: '1,2',
      }
    const database = new URL(this.#postgresUrl)
    database.pathname = `/${this.#name}`
    return {
      ...address,
      ...(this.#isFirst && {
        SLUICE_CLUSTER_ID: clusterId,
        BROKER_ID: '1',
        SLUICE_BOOTSTRAP_BROKERS: `1=${host}:${port}`,
      }),
      BROKER_KAFKA_LISTENERS: `default://${host}:${port + 4}`,
      BROKER_DATA_DIR: this.dataDirectory,
      BROKER_DATABASE_URL: database.href,
      // The test server is not durable, because its data is thrown away.
      BROKER_DATABASE_MAY_BE_OFF: 'fsync,full_page_writes',
    }
  }
}
