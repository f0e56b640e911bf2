/** Preloaded into every process of the cluster. It uses no product code, so it works with any build. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { Session } from 'node:inspector'
import { createServer } from 'node:net'
import { isMainThread } from 'node:worker_threads'
import { hottestStacks, type Span } from './hottest-stacks.js'
import {
  mainThreadCpuMs,
  PROBE_DIRECTORY,
  PROBE_PROFILES,
  type ProbeReport,
  probeSocket,
  PROFILED_TURN_MS,
} from './probe-report.js'

/** Reading the CPU time after every short turn would slow the process down. A turn is overstated by at most this. */
const READ_GAP_US = 3000
const SAMPLE_GAP_US = 4000
/** Bounds the memory of a profile without long turns. */
const PROFILE_US_MAX = 60e6

const nowUs = (): number => Number(process.hrtime.bigint() / 1000n)

class Probe {
  readonly #profiler = process.env[PROBE_PROFILES] === 'true' ? new Session() : undefined
  #profileFromUs = nowUs()
  #read = { atUs: nowUs(), cpuMs: 0 }
  #fromCpuMs = 0
  #turnCount = 0
  #longestTurnMs = 0
  #longTurns: Span[] = []

  constructor() {
    this.#profiler?.connect()
    this.#profiler?.post('Profiler.enable')
    this.#profiler?.post('Profiler.setSamplingInterval', { interval: SAMPLE_GAP_US })
    this.#profiler?.post('Profiler.start')
    this.#watch()
  }

  report(): ProbeReport {
    this.#measure()
    const report = {
      cpuMs: this.#read.cpuMs - this.#fromCpuMs,
      turnCount: this.#turnCount,
      longestTurnMs: this.#longestTurnMs,
      hottest: this.#hottest(),
    }
    this.reset()
    return report
  }

  reset(): void {
    this.#measure()
    this.#fromCpuMs = this.#read.cpuMs
    this.#turnCount = 0
    this.#longestTurnMs = 0
    this.#longTurns = []
  }

  /** An unreferenced immediate runs once in every turn, and does not wake an idle event loop. */
  readonly #watch = (): void => {
    this.#turnCount++
    if (nowUs() - this.#read.atUs >= READ_GAP_US) this.#measure()
    setImmediate(this.#watch).unref()
  }

  #measure(): void {
    const read = { atUs: nowUs(), cpuMs: mainThreadCpuMs(process.pid) }
    const turnMs = read.cpuMs - this.#read.cpuMs
    this.#longestTurnMs = Math.max(this.#longestTurnMs, turnMs)
    if (turnMs > PROFILED_TURN_MS) this.#longTurns.push({ fromUs: this.#read.atUs, toUs: read.atUs })
    this.#read = read
  }

  #hottest(): readonly string[] {
    if (this.#longTurns.length === 0 && nowUs() - this.#profileFromUs < PROFILE_US_MAX) return []
    let stacks: readonly string[] = []
    // A session in the same thread responds synchronously.
    this.#profiler?.post('Profiler.stop', (error, result) => {
      if (error === null) stacks = hottestStacks(result.profile, this.#longTurns)
    })
    this.#profiler?.post('Profiler.start')
    this.#profileFromUs = nowUs()
    return stacks
  }
}

const directory = process.env[PROBE_DIRECTORY]
if (isMainThread && directory !== undefined) {
  const probe = new Probe()
  // A process delays no client before its first connection, so loading its modules does not count.
  const begin = (): void => {
    unsubscribe('net.server.socket', begin)
    probe.reset()
  }
  subscribe('net.server.socket', begin)
  createServer((socket) => socket.on('error', () => undefined).end(JSON.stringify(probe.report())))
    .listen(probeSocket(directory, process.pid))
    .unref()
}
