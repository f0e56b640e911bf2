import { notSent, RequestPacer } from '../requests/request-pacer.js'

/** A lane's limit is enough for the broker to batch its edits. */
const LIMITS = { laneMax: 32, sharedMax: 64, totalMax: 64 }
const EDITS_MAX = 500_000

export interface Edit {
  readonly lane: string
  readonly id: string
  /** The edit is sent only after this promise has resolved. */
  readonly after?: Promise<void> | undefined
}

/** Applies backpressure to schedule edits and cancellations, and runs those with the same id in call order. */
export class EditQueue {
  readonly #timeoutMs: number
  readonly #pacer: RequestPacer
  /** The newest edit of each id, by lane. The promises never reject. */
  readonly #lanes = new Map<string, Map<string, Promise<void>>>()
  #count = 0

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
    this.#pacer = new RequestPacer(LIMITS, timeoutMs)
  }

  /**
   * Queues an edit synchronously. Its time in the queue counts towards its timeout only while no edit succeeds.
   * @throws SluiceError QUEUE_FULL
   */
  add<Result>(edit: Edit, send: (deadline: number) => Promise<Result>): Promise<Result> {
    if (this.#count === EDITS_MAX)
      throw notSent('QUEUE_FULL', `${EDITS_MAX} schedule edits are queued; await them before adding more`)
    const { lane, id } = edit
    const newest = this.#lanes.get(lane) ?? new Map<string, Promise<void>>()
    this.#lanes.set(lane, newest)
    this.#count++
    const result = this.#run(edit, newest.get(id), send)
    const remove = (): void => {
      this.#count--
      if (newest.get(id) === ended) newest.delete(id)
      if (newest.size === 0) this.#lanes.delete(lane)
    }
    const ended = result.then(remove, remove)
    newest.set(id, ended)
    return result
  }

  /** If edits with this id are unfinished, returns a promise that resolves when they have succeeded or failed. */
  pending({ lane, id }: Edit): Promise<void> | undefined {
    return this.#lanes.get(lane)?.get(id)
  }

  async flush(): Promise<void> {
    await Promise.all([...this.#lanes.values()].flatMap((newest) => [...newest.values()]))
  }

  async #run<Result>(
    { lane, after }: Edit,
    previous: Promise<void> | undefined,
    send: (deadline: number) => Promise<Result>,
  ): Promise<Result> {
    const startedAt = performance.now()
    await previous
    await after
    return this.#pacer.run({ lane, startedAt, deadline: startedAt + this.#timeoutMs }, send)
  }
}
