import { nextTurn } from '../clock.js'
import { toError } from '../errors.js'
import { noteActivity } from './activity.js'
import { Task } from './task.js'

export interface BatcherOptions<Item, Result> {
  /** A constant, because the reports of stalls show it. */
  readonly name: string
  /** The most calls in one batch. By default, there is no limit. */
  readonly countMax?: number
  /** Serves the items of one key, and returns their results in the same order. An error fails the whole batch. */
  readonly serve: (items: readonly [Item, ...Item[]], key: string) => Promise<readonly Result[]>
  /** Makes each batch wait for the previous one of its key, and collect calls meanwhile. The batches then run as a `Task`. */
  readonly serial?: SerialOptions
}

interface SerialOptions {
  /** The steps that a caller takes with its result. The task cannot measure them, because they run later. */
  readonly stepsPerCall: number
  /** Returns true if a batch's error also fails the calls that are waiting for the next batches. */
  readonly failsWaiting: (error: unknown) => boolean
}

interface Call<Item, Result> {
  readonly item: Item
  readonly result: PromiseWithResolvers<Result>
}

/** Batches the calls with one key, such as a topic, that start in one turn of the event loop. Its owner must bound the callers. */
export class Batcher<Item, Result> {
  readonly #options: BatcherOptions<Item, Result>
  /** The calls of each key that a new one can join. */
  readonly #waiting = new Map<string, Call<Item, Result>[]>()

  constructor(options: BatcherOptions<Item, Result>) {
    this.#options = options
  }

  call(key: string, item: Item): Promise<Result> {
    const { serial, countMax } = this.#options
    const call = { item, result: Promise.withResolvers<Result>() }
    const waiting = this.#waiting.get(key)
    if (waiting !== undefined && (serial !== undefined || waiting.length !== countMax)) waiting.push(call)
    else if (serial === undefined) void this.#serveAfterTurn(key, [call])
    else void this.#serveSerially(key, [call], serial)
    return call.result.promise
  }

  async #serveAfterTurn(key: string, batch: Call<Item, Result>[]): Promise<void> {
    this.#waiting.set(key, batch)
    await nextTurn()
    this.#waiting.delete(key)
    noteActivity(this.#options.name)
    try {
      const results = await this.#serve(key, batch)
      for (const [i, { result }] of batch.entries()) result.resolve(results[i]!)
    } catch (error) {
      for (const { result } of batch) result.reject(toError(error))
    }
  }

  async #serveSerially(key: string, waiting: Call<Item, Result>[], serial: SerialOptions): Promise<void> {
    const { name, countMax = Infinity } = this.#options
    const task = new Task(name, { owner: key })
    this.#waiting.set(key, waiting)
    await task.yield()
    while (waiting.length > 0) {
      const batch = waiting.splice(0, countMax)
      try {
        const results = await this.#serve(key, batch)
        for (const [i, { result }] of batch.entries()) {
          if (task.isDue(serial.stepsPerCall)) await task.yield()
          result.resolve(results[i]!)
        }
      } catch (error) {
        const others = serial.failsWaiting(error) ? waiting.splice(0) : []
        for (const { result } of [...batch, ...others]) result.reject(toError(error))
      }
    }
    this.#waiting.delete(key)
  }

  #serve(key: string, batch: readonly Call<Item, Result>[]): Promise<readonly Result[]> {
    return this.#options.serve(batch.map(({ item }) => item) as [Item, ...Item[]], key)
  }
}
