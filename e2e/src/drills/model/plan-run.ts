import type { Sluice } from '@sluice/client'
import { delay, messageOf } from '@sluice/foundation'
import type { ScenarioResult } from '../simulate/scenario.js'
import { History, isLost, type Violation } from './history.js'
import { checkFairness } from './job-oracle.js'
import { checkRound } from './oracle.js'
import type { Outages } from './outages.js'
import { type Action, type Behaviour, type Plan, type Round, TICK_MS } from './plan.js'
import type { Relay } from './relay.js'
import { ScenarioJobs } from './scenario-jobs.js'
import { ScenarioTopics } from './scenario-topics.js'
import { type Application, Worker } from './worker.js'

/** A round is stuck when no attempt has started for this long. */
const STUCK_MS = 20_000
/** Ends a round whose messages are retried forever. */
const ROUND_MS_MAX = 300_000
const RESTART_MS = 25
const LAG_CHECK_MS = 300
/** Every nth worker of a scenario uses only HTTP. */
const HTTP_EVERY = 3

/** Runs the plan of one seed against a cluster. */
export class PlanRun {
  readonly #plan: Plan
  readonly #admin: Sluice
  readonly #topics: ScenarioTopics
  readonly #outages: Outages
  readonly #app: Application
  readonly #maxDeliveries: number[]
  readonly #scripts = new Map<number, readonly Behaviour[]>()
  /** By message: how often user code was called in this round. */
  readonly #callCounts = new Map<number, number>()
  readonly #histories: History[] = []
  readonly #violations: Violation[] = []
  #workers: Worker[] = []
  #startedCount = 0

  constructor(plan: Plan, admin: Sluice, relay: Relay, outages: Outages) {
    this.#outages = outages
    this.#plan = plan
    this.#admin = admin
    this.#topics = new ScenarioTopics(admin, plan)
    this.#maxDeliveries = [plan.settings.maxDeliveries]
    this.#app = {
      relay,
      topic: this.#topics.topic,
      outbox: this.#topics.outbox,
      storesResults: plan.hasJobs,
      published: new Set(),
      history: () => this.#history,
      nextBehaviour: (id) => this.#nextBehaviour(id),
      isNextHttp: () => ++this.#startedCount % HTTP_EVERY === 0,
      report: (check, detail) => this.#violations.push({ check, detail }),
    }
  }

  async run(checkBrokers: () => readonly Violation[]): Promise<ScenarioResult> {
    try {
      await this.#topics.create()
      for (const round of this.#plan.rounds)
        if (this.#violations.length === 0) await this.#runRound(round, checkBrokers)
      this.#violations.push(...(await this.#topics.checkOtherConsumers(this.#app.published)))
      this.#violations.push(...(await this.#topics.checkUnwanted()))
    } catch (error) {
      this.#app.report('scenario-failed', messageOf(error))
    }
    const total = (count: (history: History) => number): number =>
      this.#histories.reduce((sum, history) => sum + count(history), 0)
    return {
      violations: this.#violations,
      episodes: this.#histories.length,
      counts: {
        attempts: total(({ attempts }) => attempts.length),
        'dead letters': total(({ deadLetters }) => deadLetters.length),
        'skipped messages': total(({ skipped }) =>
          [...skipped.values()].reduce((sum, count) => sum + count, 0),
        ),
        'filtered messages': this.#topics.unwantedCount,
        results: total(({ reports }) => new Set(reports.flatMap(({ result }) => result ?? [])).size),
        'cancelled jobs': total(
          (history) => [...history.due.keys()].filter((id) => history.isCancelled(id)).length,
        ),
        'deliveries exposed to faults': total(({ deliveries }) => deliveries.filter(isLost).length),
        'deliveries over WebSocket': this.#app.relay.deliveryCounts.connection,
        'deliveries over HTTP': this.#app.relay.deliveryCounts.http,
      },
    }
  }

  get #history(): History {
    return this.#histories.at(-1)!
  }

  async #runRound(round: Round, checkBrokers: () => readonly Violation[]): Promise<void> {
    const history = new History()
    this.#histories.push(history)
    this.#callCounts.clear()
    const jobs = this.#plan.hasJobs ? new ScenarioJobs(this.#admin, history) : undefined
    const restart = (): void => {
      if (!this.#workers.some(({ isActive }) => isActive))
        this.#workers.push(new Worker(this.#app, round.worker))
    }
    const supervisor = setInterval(restart, RESTART_MS)
    const sampler = setInterval(() => {
      if (this.#workers.some(({ hasFreeHandler }) => hasFreeHandler)) history.freeTicks.push(history.now())
    }, TICK_MS)
    try {
      for (const { afterMs, action } of round.steps) {
        await delay(afterMs)
        await this.#perform(action, jobs)
        jobs?.watch()
        for (const id of history.due.keys()) if (!history.dueAt.has(id)) history.dueAt.set(id, history.now())
      }
      // A drained group has no leases left to check.
      this.#violations.push(...checkBrokers())
      await this.#outages.untilOver()
      await this.#awaitDrained()
    } finally {
      clearInterval(supervisor)
      clearInterval(sampler)
      await jobs?.stop()
    }
    for (const worker of this.#workers) worker.close()
    await Promise.all(this.#workers.map(({ ended }) => ended))
    this.#workers = []
    await jobs?.readAll()
    await this.#topics.finishRound(history)
    const terms = { ...this.#plan, maxDeliveries: this.#maxDeliveries }
    this.#violations.push(...checkRound(history, terms), ...checkBrokers())
    if (round.isFlood) this.#violations.push(...checkFairness(history))
  }

  async #perform(action: Action, jobs: ScenarioJobs | undefined): Promise<void> {
    const active = this.#workers.filter(({ isActive }) => isActive)
    const picked = 'pick' in action ? active[action.pick % active.length] : undefined
    switch (action.kind) {
      case 'publish':
        for (const { id, script } of action.messages) this.#scripts.set(id, script)
        return this.#topics.publish(action.messages, this.#history)
      case 'cancel':
        return jobs!.cancel(action.pick)
      case 'seek':
        await jobs?.stop()
        this.#history.reports = []
        if (this.#history.due.size > 0) this.#history.rewoundAt = this.#history.now()
        return this.#topics.seek(this.#history)
      case 'redrive':
        return this.#topics.redrive(this.#history)
      case 'retention':
        return this.#topics.deleteOldMessages()
      case 'service-crash':
        this.#history.noteFault()
        return this.#outages.crashService()
      case 'overload':
        this.#history.noteFault()
        this.#outages.startOverload()
        break
      case 'start':
        if (action.worker.settings !== undefined)
          this.#maxDeliveries.push(action.worker.settings.maxDeliveries)
        this.#workers.push(new Worker(this.#app, action.worker))
        break
      case 'close-with-timeout':
        picked?.close({ hasTimeout: true })
        break
      case 'close':
      case 'abort':
      case 'crash':
      case 'disconnect':
        picked?.[action.kind]()
    }
  }

  async #awaitDrained(): Promise<void> {
    const startedAt = performance.now()
    for (;;) {
      const backlog = await this.#topics.backlog()
      if (backlog === undefined) return
      if (this.#plan.blocks) await this.#topics.collectDeadLetters(this.#history)
      const progressAt = Math.max(startedAt, this.#history.attempts.at(-1)?.startedAt ?? 0)
      if (performance.now() > Math.min(progressAt + STUCK_MS, startedAt + ROUND_MS_MAX)) {
        const idleMs = Math.round(performance.now() - progressAt)
        this.#app.report('stuck', `the group has ${backlog}, and its last attempt started ${idleMs} ms ago`)
        return
      }
      await delay(LAG_CHECK_MS)
    }
  }

  #nextBehaviour(id: number): Behaviour {
    // The oracle reports a message that was not planned.
    const script = this.#scripts.get(id) ?? ['succeed']
    const callCount = this.#callCounts.get(id) ?? 0
    this.#callCounts.set(id, callCount + 1)
    return script[Math.min(callCount, script.length - 1)]!
  }
}
