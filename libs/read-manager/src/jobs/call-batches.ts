import { BrokerError } from '@sluice/domain'
import { type Deferred, deferred, Task, toError } from '@sluice/foundation'

interface Call<Item, Result> {
  readonly item: Item
  readonly result: Deferred<Result>
}

/** Serves the items of one key, and returns a result for each. */
type Serve<Item, Result> = (items: readonly [Item, ...Item[]]) => Promise<readonly Result[]>

/** The steps of a call whose caller then sends an HTTP response. That runs later, so the task cannot measure it. */
export const RESPONSE_STEPS = 64

/** Batches the calls with one key that start in one turn of the event loop, or while the previous batch is in flight. */
export class CallBatches<Item, Result> {
  readonly #name: string
  readonly #countMax: number
  readonly #serve: Serve<Item, Result>
  readonly #stepsPerCall: number
  readonly #queues = new Map<string, Call<Item, Result>[]>()

  constructor(name: string, countMax: number, serve: Serve<Item, Result>, stepsPerCall = 1) {
    this.#name = name
    this.#countMax = countMax
    this.#serve = serve
    this.#stepsPerCall = stepsPerCall
  }

  call(key: string, item: Item): Promise<Result> {
    const result = deferred<Result>()
    const queue = this.#queues.get(key)
    if (queue === undefined) void this.#drain(key, [{ item, result }])
    else queue.push({ item, result })
    return result.promise
  }

  async #drain(key: string, queue: Call<Item, Result>[]): Promise<void> {
    const task = new Task(this.#name, { owner: key })
    this.#queues.set(key, queue)
    await task.yield()
    while (queue.length > 0) {
      const batch = queue.splice(0, this.#countMax)
      try {
        const results = await this.#serve(batch.map(({ item }) => item) as [Item, ...Item[]])
        for (const [i, { result }] of batch.entries()) {
          if (task.isDue(this.#stepsPerCall)) await task.yield()
          result.resolve(results[i]!)
        }
      } catch (error) {
        // During an outage, each batch would otherwise wait for its own timeout in turn.
        const waiting = error instanceof BrokerError && error.retriable ? queue.splice(0) : []
        for (const { result } of [...batch, ...waiting]) result.reject(toError(error))
      }
    }
    this.#queues.delete(key)
  }
}
