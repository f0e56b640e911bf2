import { type Random, SeededRandom } from '@sluice/foundation'

export const LEASE_MS = 2000
/** The longest retry delay, and the delay of a postponed message. */
export const DELAY_MS_MAX = 400
/** The interval at which the workers are checked for a free handler. */
export const TICK_MS = 100
/** For how many ticks an eligible message may wait while a handler is free. */
export const WAIT_TICKS_MAX = 15

export type Behaviour =
  | 'succeed'
  | 'wait'
  | 'publish'
  /** A shutdown begins while the handler runs. */
  | 'close-and-publish'
  /** Runs for longer than a lease, unless its signal aborts. */
  | 'hang'
  /** Runs for longer than other messages may wait, unless its signal aborts. */
  | 'slow'
  | 'throw'
  | 'throw-non-error'
  | 'nack'
  | 'unrecoverable'
  | 'release'
  | 'postpone'
  | 'crash'
  /** These two leave a loop. In a handler they are `succeed` and `throw`. */
  | 'ack-and-break'
  | 'break'

export interface PlannedMessage {
  /** Unique in its scenario, and ascending in the order of publishing. It is the value of the message. */
  readonly id: number
  readonly key: string | undefined
  /** One behaviour for each call of user code in a round; the last one repeats. */
  readonly script: readonly Behaviour[]
}

interface Settings {
  readonly maxDeliveries: number
  readonly leaseMs: number
  readonly retryDelayMs: number
}

export interface WorkerPlan {
  readonly style: 'work' | 'batch' | 'loop'
  readonly concurrency: number
  /** A new release that changes the group's settings. */
  readonly settings?: Settings
}

export type Action =
  | { readonly kind: 'publish'; readonly messages: readonly PlannedMessage[] }
  | { readonly kind: 'start'; readonly worker: WorkerPlan }
  | {
      readonly kind: 'close' | 'close-with-timeout' | 'abort' | 'crash' | 'disconnect' | 'cancel'
      readonly pick: number
    }
  | { readonly kind: 'seek' | 'redrive' | 'retention' | 'service-crash' | 'overload' }

/** A round ends when the group has no lag, and is checked separately. */
export interface Round {
  /** Replaces the workers that have ended. */
  readonly worker: WorkerPlan
  /** One key floods a single worker, so that the order of deliveries shows whether the other keys starve. */
  readonly isFlood?: true
  readonly steps: readonly { readonly afterMs: number; readonly action: Action }[]
}

export interface Plan {
  readonly seed: number
  readonly order: (typeof ORDERS)[number]
  /** A dead letter blocks its key or partition until the operator discards it. */
  readonly blocks: boolean
  /** Workers store results, and a client waits for jobs and cancels some. */
  readonly hasJobs: boolean
  /** The group has a filter, and the topic also has messages that it rejects. */
  readonly isFiltered: boolean
  readonly keyConcurrency: number | undefined
  readonly brokers: number
  readonly partitions: number
  readonly settings: Settings
  readonly rounds: readonly Round[]
}

const ORDERS = ['any', 'key', 'partition', 'time', 'fair'] as const
const SUCCESSES = [
  'succeed',
  'succeed',
  'succeed',
  'wait',
  'wait',
  'succeed',
  'publish',
  'ack-and-break',
] as const
const FAILURES = ['throw', 'throw', 'throw-non-error', 'nack', 'break'] as const

export function planOf(seed: number): Plan {
  return new Planner(seed).plan()
}

class Planner {
  readonly #seed: number
  readonly #random: Random
  readonly #order: Plan['order']
  /** Crashes cost a lease each, and excuse lost attempts, so most scenarios have none. */
  readonly #hasFaults: boolean
  readonly #hasJobs: boolean
  #nextId = 0

  constructor(seed: number) {
    this.#seed = seed
    this.#random = new SeededRandom(seed)
    this.#order = ORDERS[seed % ORDERS.length]!
    this.#hasFaults = this.#chance(0.4)
    this.#hasJobs = this.#chance(0.5)
  }

  plan(): Plan {
    const isSlow = this.#order !== 'partition' && this.#chance(0.15)
    const rounds = [isSlow ? this.#slowRound() : this.#round({ kind: 'publish', messages: this.#messages() })]
    const isFlood = this.#order === 'fair' && this.#chance(0.3)
    if (isFlood) rounds[0] = this.#floodRound()
    if (this.#chance(0.5)) rounds.push(this.#round({ kind: this.#pick(['redrive', 'redrive', 'seek']) }))
    if (this.#chance(0.3)) {
      const round = this.#round({ kind: 'publish', messages: this.#messages() })
      const steps = round.steps.toSpliced(1 + this.#random.below(round.steps.length), 0, {
        afterMs: this.#random.below(100),
        action: { kind: this.#pick(['seek', 'retention', 'retention']) },
      })
      rounds.push({ ...round, steps })
    }
    const partitions = isFlood ? 1 : 1 + this.#random.below(3)
    const settings = this.#settings()
    const blocks = (this.#order === 'key' || this.#order === 'partition') && this.#chance(0.3)
    if (this.#hasFaults && rounds.length === 1 && this.#chance(0.5)) rounds.push(this.#crashRound(settings))
    const keyConcurrency = this.#order === 'fair' ? this.#pick([1, 2, 2, undefined]) : undefined
    const hasOutages = this.#hasFaults && this.#chance(0.5)
    return {
      seed: this.#seed,
      order: this.#order,
      blocks,
      hasJobs: this.#hasJobs,
      isFiltered: this.#seed % 4 === 0,
      keyConcurrency,
      brokers: this.#chance(hasOutages ? 0.6 : 0.1) ? 3 : 1,
      partitions,
      settings,
      rounds: hasOutages ? rounds.map((round) => this.#withOutage(round)) : rounds,
    }
  }

  #withOutage(round: Round): Round {
    const steps = round.steps.toSpliced(1 + this.#random.below(round.steps.length), 0, {
      afterMs: this.#random.below(60),
      action: { kind: this.#pick(['service-crash', 'service-crash', 'overload']) },
    })
    return { ...round, steps }
  }

  #round(first: Action): Round {
    const actions = [first, ...Array.from({ length: this.#random.below(7) }, () => this.#action())]
    const steps = actions.map((action) => ({ afterMs: this.#pick([0, 5, 20, 60, 150]), action }))
    for (let count = this.#hasJobs ? this.#random.below(5) : 0; count > 0; count--)
      steps.splice(1 + this.#random.below(steps.length), 0, {
        afterMs: 0,
        action: { kind: 'cancel', pick: this.#random.below(100) },
      })
    return { worker: this.#worker(), steps }
  }

  #floodRound(): Round {
    const keys = [...Array<string>(10).fill('a'), 'b', 'b', undefined]
    const messages = keys.map((key): PlannedMessage => ({ id: this.#nextId++, key, script: ['wait'] }))
    return {
      worker: { style: 'work', concurrency: this.#pick([1, 2]) },
      isFlood: true,
      steps: [{ afterMs: 0, action: { kind: 'publish', messages } }],
    }
  }

  /** Slow messages occupy the handlers of a worker, and a second worker joins late. */
  #slowRound(): Round {
    const worker = { ...this.#worker(), concurrency: this.#pick([1, 2]) }
    const slow = Array.from({ length: worker.concurrency }, (): PlannedMessage => ({
      id: this.#nextId++,
      key: undefined,
      script: ['slow', 'succeed'],
    }))
    const actions: readonly Action[] = [
      { kind: 'publish', messages: [...slow, ...this.#messages()] },
      { kind: 'start', worker: { style: 'work', concurrency: 8 } },
    ]
    return { worker, steps: actions.map((action) => ({ afterMs: 200, action })) }
  }

  /** Messages reach their last attempt together, and one of them then crashes the worker. */
  #crashRound({ maxDeliveries }: Settings): Round {
    const failures = Array.from({ length: maxDeliveries - 1 }, (): Behaviour => 'throw')
    const messages = (['wait', 'wait', 'wait', 'crash'] as const).map((last) => ({
      id: this.#nextId++,
      key: undefined,
      script: [...failures, last, 'wait' as const],
    }))
    return {
      worker: { style: 'work', concurrency: 8 },
      steps: [{ afterMs: 0, action: { kind: 'publish', messages } }],
    }
  }

  #action(): Action {
    const faults = this.#hasFaults ? (['crash', 'disconnect', 'disconnect'] as const) : []
    const kind = this.#pick([
      'publish',
      'start',
      'start',
      'close',
      'close-with-timeout',
      'abort',
      ...faults,
    ] as const)
    if (kind === 'publish') return { kind, messages: this.#messages() }
    if (kind !== 'start') return { kind, pick: this.#random.below(100) }
    return {
      kind,
      worker: { ...this.#worker(), ...(this.#chance(0.2) ? { settings: this.#settings() } : {}) },
    }
  }

  #worker(): WorkerPlan {
    // In an ordered batch, the messages after a failure run but are not counted, which the oracle does not model.
    const style = this.#pick([
      'work',
      'work',
      'loop',
      this.#order === 'partition' ? 'loop' : 'batch',
    ] as const)
    return { style, concurrency: this.#pick([1, 2, 8]) }
  }

  #settings(): Settings {
    return {
      maxDeliveries: this.#pick([1, 2, 2, 3, 4]),
      leaseMs: LEASE_MS + this.#pick([0, 0, 500]),
      retryDelayMs: this.#pick([0, 0, 20, 150]),
    }
  }

  #messages(): readonly PlannedMessage[] {
    return Array.from({ length: 1 + this.#random.below(14) }, () => ({
      id: this.#nextId++,
      key: this.#pick(['a', 'a', 'b', 'c', undefined]),
      script: this.#script(),
    }))
  }

  #script(): readonly Behaviour[] {
    if (this.#chance(0.6)) return [this.#pick(SUCCESSES)]
    if (this.#chance(0.03)) return ['hang', 'succeed']
    if (this.#chance(0.05)) return ['close-and-publish', 'publish']
    if (this.#hasFaults && this.#chance(0.06)) return this.#chance(0.3) ? ['crash'] : ['crash', 'succeed']
    const first = Array.from({ length: 1 + this.#random.below(2) }, () =>
      this.#pick([...FAILURES, 'release', 'postpone'] as const),
    )
    return [...first, this.#pick([...SUCCESSES, ...FAILURES, 'unrecoverable'] as const)]
  }

  #pick<const Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!
  }

  #chance(share: number): boolean {
    return this.#random.next() < share
  }
}
