import type { Sluice } from '@sluice/client'
import { delay, messageOf } from '@sluice/foundation'
import { RESUME_MS } from '../../../checks/service.js'
import type { Series, Wait } from '../../../workload/waits.js'
import type { Violation } from '../../../workload/history.js'
import { DAY_MS, readValues } from '../timed-features.js'

const ROUND_MS = 6000
const DELAY_MS = 7000
const TICK_SECONDS = 5
const TICK_MS = 1000 * TICK_SECONDS
const RETENTION_MS = 20_000
/** The default interval of retention checks. */
const RETENTION_CHECK_MS = 10_000
const DEDUP_WINDOW_MS = DAY_MS

/** One client's delays, schedule, retention and dedup key. All but the dedup key fall due while a fault lasts. */
export class Deadlines {
  /** The errors that reached the application, and whatever happened that never should. */
  readonly failures: Violation[] = []
  readonly #sluice: Sluice
  readonly #timers: string
  readonly #expiring: string
  readonly #delays: Wait[] = []
  readonly #ticks: Wait[] = []
  readonly #publishes: Wait[] = []

  constructor(sluice: Sluice, id: number) {
    this.#sluice = sluice
    this.#timers = `timers-${id}`
    this.#expiring = `expiring-${id}`
  }

  get series(): readonly Series[] {
    return [
      { name: `the delays of ${this.#timers}`, waits: this.#delays, isTimer: true },
      { name: `the schedule of ${this.#timers}`, waits: this.#ticks, isTimer: true },
    ]
  }

  async start(): Promise<void> {
    const sluice = this.#sluice
    await sluice.createTopic(this.#timers, { partitions: 1 })
    await sluice.createTopic(this.#expiring, {
      partitions: 1,
      retentionMs: RETENTION_MS,
      dedupWindowMs: DEDUP_WINDOW_MS,
    })
    await sluice.publish(this.#expiring, 'once', { dedupKey: 'once' })
    await sluice.publish(this.#timers, 'tomorrow', { delayMs: DAY_MS })
    const cron = `*/${TICK_SECONDS} * * * * *`
    const { deliverAt } = await sluice.schedule(this.#timers, 'often', { cron, missed: 'all' }, 'tick')
    for (const running of [this.#publish(), this.#expectTicks(deliverAt), this.#consume(deliverAt)])
      running.catch((error: unknown) => this.#fail('client-error', messageOf(error)))
  }

  /** Checks that retention is neither early nor held up by a wrong timestamp. */
  async checkRetention(): Promise<readonly Violation[]> {
    const publishes = this.#publishes.map((wait) => ({ ...wait }))
    const askedMs = performance.now()
    const stored = await readValues(this.#sluice, this.#expiring)
    return publishes.flatMap(({ fromMs, doneMs }, number) => {
      if (doneMs === undefined) return []
      const isKept = stored.includes(String(number))
      const ageMs = isKept ? askedMs - doneMs : performance.now() - fromMs
      if (isKept ? ageMs < RETENTION_MS + RETENTION_CHECK_MS + RESUME_MS : ageMs >= RETENTION_MS) return []
      const detail = `${this.#expiring}: message ${number} is ${isKept ? 'kept' : 'deleted'} at the age of ${Math.round(ageMs)} ms`
      return { check: 'retention', detail }
    })
  }

  async #publish(): Promise<never> {
    const sluice = this.#sluice
    for (let number = 0; ; number++) {
      const fromMs = performance.now()
      this.#delays.push({ fromMs: fromMs + DELAY_MS })
      await sluice.publish(this.#timers, String(number), { delayMs: DELAY_MS })
      const publish: Wait = { fromMs: performance.now() }
      // The delay begins when the cluster receives the message.
      this.#delays[number]!.latestMs = publish.fromMs + DELAY_MS
      this.#publishes.push(publish)
      await sluice.publish(this.#expiring, String(number))
      publish.doneMs = performance.now()
      const { duplicate } = await sluice.publish(this.#expiring, 'again', { dedupKey: 'once' })
      if (duplicate !== true) this.#fail('early', 'a dedup key has expired')
      await delay(ROUND_MS)
    }
  }

  /** Each tick is expected one interval before it is due. */
  async #expectTicks(firstAt: number): Promise<never> {
    for (let dueMs = performance.now() + firstAt - Date.now(); ; dueMs += TICK_MS) {
      this.#ticks.push({ fromMs: dueMs })
      await delay(dueMs - performance.now())
    }
  }

  async #consume(firstAt: number): Promise<void> {
    for await (const { text, headers } of this.#sluice.subscribe(this.#timers)) {
      const scheduledAt = headers['scheduled-at'] ?? ''
      const wait =
        text === 'tick'
          ? this.#ticks[(new Date(scheduledAt).getTime() - firstAt) / TICK_MS]
          : this.#delays[Number(text)]
      if (wait === undefined) this.#fail('early', `${text} ${scheduledAt} was released`)
      else if (wait.doneMs !== undefined) this.#fail('duplicate', `${text} ${scheduledAt} was released twice`)
      else wait.doneMs = performance.now()
    }
  }

  #fail(check: string, what: string): void {
    if (!this.failures.some((failure) => failure.check === check))
      this.failures.push({ check, detail: `${this.#timers}: ${what}` })
  }
}
