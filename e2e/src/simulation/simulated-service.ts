import {
  createLogger,
  logStartFailure,
  type Service,
  type ServiceContext,
  startStopDeadline,
} from '@sluice/service'
import { HOST } from './network/simulated-network.js'
import { chargeForRaftMessages } from './raft-cost.js'
import type { ProcessExit, SimulatedProcess } from './world/simulated-process.js'
import type { World } from './world/world.js'

const READY_TIMEOUT_MS = 2000
/** The monotonic clock of a process once Node has loaded its modules. */
const STARTED_AT_MS = 300

interface CheckedService extends Service {
  checkConsistency?(): void
}

export interface ServicePlan {
  readonly kind: 'broker' | 'write-manager' | 'read-manager' | 'load-balancer'
  readonly id: number
  readonly port: number
  readonly env: Record<string, string>
  readonly start: (context: ServiceContext) => Promise<CheckedService>
}

/** One service across its restarts. Each start runs the service's real entry point in a new simulated process. */
export class SimulatedService {
  readonly kind: ServicePlan['kind']
  readonly id: number
  readonly name: string
  readonly port: number
  readonly url: string
  /** Read at each start. */
  readonly env: Record<string, string>
  /** JSON lines. */
  readonly logs: string[] = []
  /** Failed starts and stops, fatal errors and uncaught errors. */
  readonly failures: (ProcessExit & { readonly log: string })[] = []
  /** If set, the service restarts this long after a failure. */
  restartDelayMs: number | undefined
  process!: SimulatedProcess
  readonly #world: World
  readonly #supervisor: SimulatedProcess
  readonly #start: ServicePlan['start']
  #service: CheckedService | undefined
  #stop: (() => Promise<void>) | undefined
  #clockOffsetMs = 0
  #cpuSlowdown = 0
  #shouldRun = false

  constructor(world: World, { kind, id, port, env, start }: ServicePlan) {
    this.kind = kind
    this.id = id
    this.name = `${kind}-${id}`
    this.port = port
    this.url = `http://${HOST}:${port}`
    this.env = env
    this.#world = world
    this.#supervisor = world.current
    this.#start = start
  }

  get isRunning(): boolean {
    return this.#stop !== undefined
  }

  /** The error of the machine's wall clock, which lasts across restarts. */
  get clockOffsetMs(): number {
    return this.#clockOffsetMs
  }

  set clockOffsetMs(ms: number) {
    this.#clockOffsetMs = this.process.clockOffsetMs = ms
  }

  /** Like the process's `limitCpu`, but it lasts across restarts. */
  limitCpu(slowdown: number): void {
    chargeForRaftMessages()
    this.#cpuSlowdown = slowdown
    this.process.limitCpu(slowdown)
  }

  /** Spawns the process unless it is running, and does not wait for it to be ready. */
  start(): void {
    this.#shouldRun = true
    if (this.isRunning) return
    const process = this.#world.spawn(this.name, { isSupervised: true })
    process.clockOffsetMs = this.#clockOffsetMs
    process.monotonicOffsetMs = STARTED_AT_MS - this.#world.virtualMs
    process.limitCpu(this.#cpuSlowdown)
    process.onExit((exit) => this.#noteExit(exit))
    this.process = process
    const starting = new AbortController()
    let started: Promise<Service | undefined> | undefined
    process.after(0, () => void (started = this.#run(process, starting.signal)))
    this.#stop = async (): Promise<void> => {
      startStopDeadline(this.#service, () =>
        process.exit({ code: 1, error: new Error('shutdown timed out') }),
      )
      starting.abort(new Error('stopped by SIGTERM'))
      await (await started)?.stop()
      process.exit({ code: 0 })
    }
  }

  /** Stops the service as SIGTERM would, and waits for it to exit. */
  async stop(): Promise<void> {
    this.#shouldRun = false
    if (!this.isRunning) return
    const caller = this.#world.current
    this.process.after(0, () => void this.#stop?.())
    await new Promise<void>((resolve) => this.process.onExit(() => caller.after(0, resolve)))
  }

  kill(): void {
    this.#shouldRun = false
    this.process.kill()
  }

  pause(): void {
    this.process.pause()
  }

  resume(): void {
    this.process.resume()
  }

  async isReady(path = '/health/ready'): Promise<boolean> {
    try {
      const response = await fetch(this.url + path, { signal: AbortSignal.timeout(READY_TIMEOUT_MS) })
      await response.arrayBuffer()
      return response.ok
    } catch {
      return false
    }
  }

  /** @throws InvariantError if the running service has a counter or an index that differs from its recomputed value */
  checkConsistency(): void {
    this.#service?.checkConsistency?.()
  }

  async #run(process: SimulatedProcess, signal: AbortSignal): Promise<Service | undefined> {
    const env = { ...this.env }
    const write = (line: string): void => {
      if (process.isAlive) this.logs.push(line.trimEnd())
    }
    const logger = createLogger({
      component: this.kind,
      level: env['SLUICE_LOG_LEVEL'] ?? 'info',
      destination: { write },
    })
    try {
      const service = await this.#start({ env, logger, signal })
      if (process.isAlive) this.#service = service
      void service.failed?.then((err) => {
        logger.fatal({ err }, `cannot continue: ${err.message}`)
        process.exit({ code: 1 })
      })
      return service
    } catch (error) {
      if (signal.aborted) return undefined
      logStartFailure(logger, error)
      process.exit({ code: 1 })
      return undefined
    }
  }

  #noteExit(exit: ProcessExit): void {
    this.#stop = this.#service = undefined
    if ((exit.code ?? 0) === 0) return
    if (exit.error !== undefined) this.logs.push(JSON.stringify({ level: 60, msg: exit.error.stack }))
    this.failures.push({ ...exit, log: this.logs.at(-1) ?? '' })
    if (this.restartDelayMs === undefined) return
    this.#supervisor.after(this.restartDelayMs, () => {
      if (this.#shouldRun) this.start()
    })
  }
}
