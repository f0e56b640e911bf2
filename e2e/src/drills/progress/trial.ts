import { Sluice } from '@sluice/client'
import { delay, SeededRandom } from '@sluice/foundation'
import type { World } from '../../simulation/world/world.js'
import type { Violation } from '../../workload/history.js'
import type { ScenarioContext } from '../simulate/scenario.js'
import { drawPlan, type Plan, WORKER_KINDS } from './plan.js'
import { type Job, WAIT_MS_MAX, Waits } from './waits.js'
import { work } from './workers.js'

const LEASE_MS = 3000
const TICK_MS = 250
/** Longer than a tick, so the worker is never idle unless it drains. */
const JOB_MS = 600
const SLOW_JOB_MS = WAIT_MS_MAX + 8000
/** The steady jobs arrive for long enough that any job which they starve exceeds the limit. */
const STEADY_MS = WAIT_MS_MAX + 8000
/** The ticks at which the jobs with their own options are published. A few ordinary jobs follow each. */
const LATE_TICKS = [12, 16]
const ORDINARY_COUNT = 5
const CRASHES = {
  'at-start': { jobCount: 2, finishedCount: 0, durationMs: JOB_MS },
  'in-backlog': { jobCount: 1000, finishedCount: 550, durationMs: 150 },
} as const
const CRASHING_CONCURRENCY = 2

/**
 * The check of progress: no available job waits for long while its worker has a free handler, unless the manual gives a
 * reason. It runs a trial for each kind of worker, on topics of its own, so the cluster must be healthy.
 *
 * The kinds are Node's worker, a stream, and HTTP loops that fetch like Python, like version 0.8.0 and like a plain client.
 * The seed draws each queue's order, limits, priorities, slow job and worker crash.
 */
export async function checkProgress(
  world: World,
  url: string,
  { seed, say }: Pick<ScenarioContext, 'seed' | 'say'>,
): Promise<readonly Violation[]> {
  // The plans depend only on the seed, so that a change of the code does not alter them.
  const random = new SeededRandom(seed)
  const trials = WORKER_KINDS.map((worker, i) => {
    const plan = drawPlan(random, worker)
    say(`progress-${i}: ${JSON.stringify(plan)}`)
    return new Trial(world, url, `progress-${i}`, plan).run()
  })
  return (await Promise.all(trials)).flat()
}

class Trial {
  readonly #world: World
  readonly #url: string
  readonly #plan: Plan
  readonly #topics: readonly [string, ...string[]]
  readonly #sluice: Sluice
  readonly #waits = new Waits()

  constructor(world: World, url: string, topic: string, plan: Plan) {
    this.#world = world
    this.#url = url
    this.#plan = plan
    this.#topics = plan.method === 'topics' ? [topic, `${topic}-steady`] : [topic]
    this.#sluice = new Sluice(url)
  }

  async run(): Promise<readonly Violation[]> {
    const [url, plan, topics, waits] = [this.#url, this.#plan, this.#topics, this.#waits]
    const { partitions, order, limits, crash, hasSlowJob } = plan
    for (const topic of topics) {
      await this.#sluice.createTopic(topic, { partitions })
      await this.#sluice.queue(topic).create({ order, leaseMs: LEASE_MS, ...limits })
    }
    if (crash !== 'none') await this.#crash(CRASHES[crash])
    if (hasSlowJob) await this.#publish([{ name: 'slow', durationMs: SLOW_JOB_MS, mayRunAlone: false }])
    const worker = this.#world.spawn(`${topics[0]}-worker`)
    worker.after(0, () => void work({ sluice: new Sluice(url), url, plan, topics, waits }))
    const overdue = await this.#observe(STEADY_MS + (hasSlowJob ? SLOW_JOB_MS : 0))
    worker.kill()
    await this.#sluice.close()
    if (overdue.length === 0) return []
    const detail = `${overdue.length} jobs of ${topics[0]}, such as ${overdue[0]!.name}, have waited ${WAIT_MS_MAX} ms for a worker with a free handler: ${JSON.stringify(plan)}`
    return [{ check: 'job-starved', detail }]
  }

  /** Publishes jobs for this long, and continues until all have started. Returns those that have waited too long. */
  async #observe(steadyMs: number): Promise<readonly Job[]> {
    const { lateLimit, latePriority, steadyPriority, limits } = this.#plan
    const job = (name: string, mayRunAlone = false): Job => ({ name, durationMs: JOB_MS, mayRunAlone })
    const publishing: Promise<void>[] = []
    let overdue: readonly Job[] = []
    for (let tick = 0; overdue.length === 0 && (tick * TICK_MS < steadyMs || !this.#waits.isEmpty); tick++) {
      if (LATE_TICKS.includes(tick)) {
        const late = job(`late-${tick}`, lateLimit === 1 && limits.maxStalls === undefined)
        const ordinary = Array.from({ length: ORDINARY_COUNT }, (_, i) => job(`ordinary-${tick}-${i}`))
        publishing.push(
          this.#publish([late], { maxDeliveries: lateLimit, priority: latePriority }).then(() =>
            this.#publish(ordinary),
          ),
        )
      }
      if (tick * TICK_MS < steadyMs)
        publishing.push(
          this.#publish([job(`steady-${tick}`)], { priority: steadyPriority }, this.#topics.at(-1)),
        )
      await delay(TICK_MS)
      overdue = this.#waits.advance(TICK_MS)
    }
    await Promise.all(publishing)
    return overdue
  }

  /** Kills a worker whose first jobs take no time, and whose later ones never end. */
  async #crash({
    jobCount,
    finishedCount,
    durationMs,
  }: (typeof CRASHES)[keyof typeof CRASHES]): Promise<void> {
    const jobs = Array.from({ length: jobCount }, (_, i) => ({
      name: `early-${i}`,
      durationMs,
      mayRunAlone: true,
    }))
    await this.#publish(jobs, { maxDeliveries: this.#plan.earlyLimit })
    const crashing = this.#world.spawn(`${this.#topics[0]}-crashing`)
    let startCount = 0
    const handle = ({ text }: { readonly text: string }): Promise<never> | undefined => {
      if (++startCount <= finishedCount) return void this.#waits.start(text)
      crashing.after(0, () => crashing.kill())
      return new Promise(() => undefined)
    }
    crashing.after(
      0,
      () => void new Sluice(this.#url).work(this.#topics[0], { concurrency: CRASHING_CONCURRENCY }, handle),
    )
    while (crashing.isAlive) await delay(TICK_MS)
  }

  /** Each job has a key of its own, so none waits for another. */
  async #publish(
    jobs: readonly Job[],
    options: { readonly maxDeliveries?: number | undefined; readonly priority?: number } = {},
    topic = this.#topics[0],
  ): Promise<void> {
    for (const job of jobs) this.#waits.add(job)
    await this.#sluice.publishAll(
      topic,
      jobs.map(({ name }) => ({ value: name, key: name, ...options })),
    )
  }
}
