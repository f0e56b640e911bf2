import { type ChildProcess, spawn } from 'node:child_process'
import path from 'node:path'
import { until, WaitAbortedError } from '@sluice/foundation/testing'
import { Api } from './api.js'
import { freePort } from './free-port.js'
import { CLI } from './cli-program.js'

const START_LIMIT_MS = 60_000

interface ClusterSite {
  readonly env: NodeJS.ProcessEnv
  readonly dataDirectory: string
  readonly program?: string | undefined
}

/** An extra broker, started with `sluice broker`, that waits to be added to a cluster. */
export class ExtraBroker {
  readonly port: number
  readonly dataDirectory: string
  readonly #supervisor: ChildProcess
  #output = ''

  private constructor(port: number, dataDirectory: string, supervisor: ChildProcess) {
    this.port = port
    this.dataDirectory = dataDirectory
    this.#supervisor = supervisor
    const collect = (chunk: Buffer): void => {
      this.#output = (this.#output + chunk.toString()).slice(-50_000)
    }
    supervisor.stdout?.on('data', collect)
    supervisor.stderr?.on('data', collect)
  }

  /** @param port the port of an earlier extra broker, to restart that broker */
  static async start(cluster: ClusterSite, port?: number): Promise<ExtraBroker> {
    return ExtraBroker.#startAt(cluster, port ?? (await freePort()))
  }

  static async #startAt(cluster: ClusterSite, port: number): Promise<ExtraBroker> {
    const supervisor = spawn(process.execPath, [cluster.program ?? CLI, 'broker', '--port', String(port)], {
      env: { ...process.env, ...cluster.env },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    const broker = new ExtraBroker(port, path.join(cluster.dataDirectory, `broker-extra-${port}`), supervisor)
    const api = new Api(port)
    try {
      await until(
        async () => {
          if (supervisor.exitCode !== null)
            throw new WaitAbortedError(`the broker exited:\n${broker.#output}`)
          return (await api.get('/health/live')).status === 200
        },
        START_LIMIT_MS,
        () => `the broker did not start:\n${broker.#output}`,
      )
    } finally {
      api.close()
    }
    return broker
  }

  async stop(): Promise<void> {
    const { exitCode, signalCode } = this.#supervisor
    if (exitCode !== null || signalCode !== null) return
    const ended = new Promise((resolve) => this.#supervisor.once('exit', resolve))
    this.#supervisor.kill('SIGINT')
    await ended
  }
}
