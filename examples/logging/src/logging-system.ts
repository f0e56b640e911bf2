import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { serveTime, type TimeServer } from './ntp.js'
import type { LogSettings } from './record-log.js'

export interface SystemSettings extends LogSettings {
  readonly ports: readonly number[]
  /** The NTP server. If absent, this machine's clock is the reference. */
  readonly ntp?: TimeServer | undefined
  /** The artificial clock error of each node, in milliseconds. */
  readonly clockErrors: readonly number[]
  /** Overrides SLUICE_DATA_DIR, in which the nodes find the cluster secret. */
  readonly dataDirectory?: string
}

type NodeFlags = Readonly<Record<string, string | number>>

const PROGRAM = fileURLToPath(new URL('./main.js', import.meta.url))
const RESTART_AFTER_MS = 1000

/** Runs each log node in its own process, and restarts it when it dies. */
export class LoggingSystem {
  readonly urls: readonly string[]
  readonly #processes: ChildProcess[] = []
  readonly #env: NodeJS.ProcessEnv
  #isStopping = false

  private constructor(urls: readonly string[], dataDirectory = process.env['SLUICE_DATA_DIR']) {
    this.urls = urls
    this.#env = { ...process.env, SLUICE_DATA_DIR: dataDirectory }
  }

  static async start(settings: SystemSettings): Promise<LoggingSystem> {
    const { ports, clockErrors, url, topic, acks, windowMs, retentionDays } = settings
    const urls = ports.map((port) => `http://127.0.0.1:${port}`)
    const { host: timeHost, port: timePort } =
      settings.ntp ?? (await serveTime({ host: '127.0.0.1', port: 0 }, Date.now))
    const system = new LoggingSystem(urls, settings.dataDirectory)
    const common = {
      urls: urls.join(),
      url,
      topic,
      acks,
      'window-ms': windowMs,
      ...(retentionDays === undefined ? {} : { 'retention-days': retentionDays }),
      ntp: `${timeHost}:${timePort}`,
    }
    try {
      await Promise.all(
        urls.map((_, i) => system.#run(i, { ...common, id: i + 1, 'clock-error': clockErrors[i] ?? 0 })),
      )
    } catch (error) {
      await system.stop()
      throw error
    }
    return system
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    const running = this.#processes.filter(
      ({ exitCode, signalCode }) => exitCode === null && signalCode === null,
    )
    await Promise.all(
      running.map(async (node) => {
        const ended = once(node, 'exit')
        node.kill()
        await ended
      }),
    )
  }

  /** Starts a node and restarts it whenever it dies. Resolves when the node is ready. */
  async #run(place: number, flags: NodeFlags): Promise<void> {
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
    // Detach, so that this process handles Ctrl-C and stops the nodes. They also exit if this process dies.
    const node = spawn(process.execPath, [PROGRAM, 'node', ...args], {
      env: this.#env,
      detached: true,
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    })
    this.#processes[place] = node
    const ended = once(node, 'exit')
    const isReady = await Promise.race([once(node, 'message').then(() => true), ended.then(() => false)])
    if (!isReady) throw new Error(`Node ${place + 1} could not start.`)
    void ended.then(() => (this.#isStopping ? undefined : this.#restart(place, flags)))
  }

  async #restart(place: number, flags: NodeFlags): Promise<void> {
    console.error(`Node ${place + 1} exited. Restarting it.`)
    await delay(RESTART_AFTER_MS)
    if (!this.#isStopping) await this.#run(place, flags).catch(() => this.#restart(place, flags))
  }
}
