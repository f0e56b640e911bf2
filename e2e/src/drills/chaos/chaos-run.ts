import { delay, messageOf, type Random } from '@sluice/foundation'
import { checkEverything } from '../../checks/everything.js'
import { withoutRequeued } from '../../checks/reset-responses.js'
import { withoutUnconfirmed } from '../../checks/unconfirmed-responses.js'
import type { FaultSpan } from '../../checks/produce-gap.js'
import type { Violation } from '../../workload/history.js'
import type { Pacer } from '../../workload/pacer.js'
import { awaitConvergence, awaitMetadata, drain } from './drain.js'
import { episodeName, type EpisodeParts, playEpisode } from './episode.js'
import type { RunResult } from './report.js'
import type { Episode } from './schedule.js'
import { Workload } from './workload.js'
import type { WorkloadMix } from './workload-mix.js'

interface ChaosRunParts extends EpisodeParts {
  readonly episodes: readonly Episode[]
  /** No episode starts after this time. */
  readonly durationMs: number
  readonly mix: WorkloadMix
  readonly pacer: Pacer
  readonly random: Random
  readonly say: (text: string) => void
  /** Cancels the run. */
  readonly stop?: AbortSignal
}

const WARM_UP_MS = 3000
/** Replaces the timeouts once a component is known not to recover. */
const HOPELESS_LIMIT_MS = 8_000
const REPLICATION_FACTOR = 3

/** Plays episodes of faults under load on a real or simulated cluster, and checks every guarantee. */
export class ChaosRun {
  readonly #parts: ChaosRunParts
  readonly #violations: Violation[] = []
  readonly #spans: FaultSpan[] = []
  #limitMs: number

  constructor(parts: ChaosRunParts) {
    this.#parts = parts
    this.#limitMs = parts.limitMs
  }

  async run(): Promise<Omit<RunResult, 'settings' | 'notes'>> {
    const { durationMs, say, stop } = this.#parts
    const workload = new Workload(this.#parts)
    try {
      await workload.startClients()
      const startedMs = performance.now()
      await delay(WARM_UP_MS, stop)
      await this.#play(startedMs + durationMs)
      say('all faults healed; waiting for the clients to finish')
      if (!(await workload.finish(this.#limitMs)))
        this.#violations.push({
          check: 'recovery',
          detail: `the clients did not finish after all faults were healed, or made no progress for ${this.#limitMs} ms`,
        })
      return {
        startedMs,
        endedMs: performance.now(),
        violations: await this.#judge(workload),
        spans: this.#spans,
        acknowledged: workload.acknowledged,
        history: workload.history(),
      }
    } finally {
      workload.close()
    }
  }

  async #play(endMs: number): Promise<void> {
    const { episodes, pacer, say, stop } = this.#parts
    for (const { faults, holdMs, quietMs } of episodes) {
      if (performance.now() > endMs) return
      await pacer.startBurst()
      say(`${episodeName(faults)} for ${(holdMs / 1000).toFixed(1)} s`)
      const { span, violations } = await playEpisode(this.#parts, faults, async () => {
        await delay(holdMs, stop)
        await pacer.startBurst()
      })
      this.#spans.push(span)
      this.#violations.push(...violations)
      if (violations.length > 0) {
        this.#limitMs = HOPELESS_LIMIT_MS
        return
      }
      await delay(quietMs, stop)
    }
  }

  async #judge(workload: Workload): Promise<readonly Violation[]> {
    const { cluster, say } = this.#parts
    const violations = [
      ...this.#violations,
      ...workload.checkCoverage(),
      ...(await awaitConvergence(cluster, this.#limitMs)),
    ]
    try {
      await awaitMetadata(cluster, this.#limitMs)
      say('reading every replica')
      const contents = await drain(cluster)
      const history = workload.history()
      const { clientResetsMs, balancerCrashesMs } = this.#parts.worker
      const consumers = history.consumers.map((one) =>
        withoutUnconfirmed(withoutRequeued(one, clientResetsMs), balancerCrashesMs),
      )
      violations.push(
        ...checkEverything({ ...history, consumers }, contents, REPLICATION_FACTOR, this.#spans),
      )
    } catch (error) {
      violations.push({ check: 'recovery', detail: `the replicas cannot be read: ${messageOf(error)}` })
    }
    return violations
  }
}
