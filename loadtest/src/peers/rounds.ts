import { messageOf } from '@sluice/foundation'
import type { Comparison, ComparisonPlan, Failure, PeerSample } from './comparison.js'
import type { Contender } from './contender.js'
import { runsOn, WARM_UP_WORKLOADS, type Workload } from './workloads.js'

/** The warm-up is split into at most this many workloads. */
const WARM_UP_STEPS = 12
/** A system leaves the run after this many failures, because each can last until a timeout. */
const FAILURES_MAX = 3

export interface RoundsOptions {
  readonly say: (text: string) => void
  /** Receives the results so far after every workload. */
  readonly save: (comparison: Comparison) => void
  readonly untilIdle: (signal: AbortSignal) => Promise<boolean>
  readonly signal: AbortSignal
}

/**
 * Measures the systems in turn, so that background load affects all of them equally. Only one system is under load at a
 * time. The others keep running, so that they stay warm.
 */
export class Rounds {
  readonly #contenders: readonly Contender[]
  readonly #plan: ComparisonPlan
  readonly #options: RoundsOptions
  readonly #samples: PeerSample[] = []
  readonly #failures: Failure[] = []

  constructor(contenders: readonly Contender[], plan: ComparisonPlan, options: RoundsOptions) {
    this.#contenders = contenders
    this.#plan = plan
    this.#options = options
  }

  async run(): Promise<Comparison> {
    const { rounds } = this.#plan
    await this.#runRound(1, 'first')
    for (let round = 1; round <= rounds; round++) await this.#runRound(round, 'cold')
    for (const contender of this.#contenders)
      await this.#attempt(contender, 'warm-up', () => this.#warmUp(contender))
    for (let round = 1; round <= rounds; round++) await this.#runRound(round)
    await this.#runRound(rounds, 'final')
    return this.#save({ isFinished: true })
  }

  async #warmUp({ system, measure }: Contender): Promise<void> {
    this.#options.say(`${system.name}: warming up`)
    const { warmUpSeconds } = this.#plan
    const endsAt = performance.now() + warmUpSeconds * 1000
    for (let step = 0; performance.now() < endsAt; step++)
      await measure(WARM_UP_WORKLOADS[step % WARM_UP_WORKLOADS.length]!, warmUpSeconds / WARM_UP_STEPS)
  }

  async #runRound(round: number, phase?: Workload['phase']): Promise<void> {
    for (const contender of this.#contenders)
      for (const workload of this.#plan.workloads)
        if (workload.phase === phase && runsOn(workload, contender.system.name))
          await this.#attempt(contender, workload.name, () => this.#measure(contender, workload, round))
  }

  async #measure({ system, measure }: Contender, workload: Workload, round: number): Promise<void> {
    const { say, untilIdle, signal } = this.#options
    say(`${system.name}: ${workload.name}, round ${round} of ${this.#plan.rounds}`)
    const startedIdle = await untilIdle(signal)
    const measurement = await measure(workload, this.#plan.seconds * (workload.durationFactor ?? 1))
    this.#samples.push({ system: system.name, work: workload.name, round, startedIdle, ...measurement })
  }

  /** Runs a step unless it has failed before. A failure is recorded, and the run continues. */
  async #attempt({ system: { name } }: Contender, work: string, step: () => Promise<void>): Promise<void> {
    const earlier = this.#failures.filter(({ system }) => system === name)
    if (earlier.length >= FAILURES_MAX || earlier.some((failure) => failure.work === work)) return
    try {
      await step()
    } catch (error) {
      this.#options.signal.throwIfAborted()
      this.#options.say(`Failed: ${messageOf(error)}`)
      this.#failures.push({ system: name, work, error: messageOf(error) })
    }
    this.#save({ isFinished: false })
  }

  #save({ isFinished }: { readonly isFinished: boolean }): Comparison {
    const systems = this.#contenders.map(({ system }) => system)
    const comparison = {
      ...this.#plan,
      systems,
      samples: this.#samples,
      failures: this.#failures,
      isFinished,
    }
    this.#options.save(comparison)
    return comparison
  }
}
