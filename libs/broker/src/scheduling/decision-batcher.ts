import { toError } from '@sluice/foundation'
import type { RunDecision, ScheduleDecision } from './schedule-decision.js'
import { queueFull, REQUEST_QUEUE } from './index-lock.js'

/** A batch always has at least one request. */
const BATCH = { countMax: 500, bytesMax: 512 * 1024 }

/** Serves requests, and returns their results. It may stop early, but serves at least the first request. */
type Serve<Request, Result> = (
  decision: ScheduleDecision,
  requests: readonly Request[],
) => Promise<readonly (Result | Error)[]>

interface Queued<Request, Result> {
  readonly request: Request
  readonly sizeBytes: number
  readonly signal: AbortSignal | undefined
  readonly result: PromiseWithResolvers<Result>
}

/**
 * Queues one kind of request for a schedule log, and serves many in one decision, so that they share their reads and their
 * commit. Only one batch waits for the lock, so the kinds alternate, however many requests are queued.
 */
export class DecisionBatcher<Request, Result> {
  readonly #runDecision: RunDecision
  readonly #serve: Serve<Request, Result>
  readonly #batchMax: number
  /** Includes the batch in flight. */
  readonly #queue = new Set<Queued<Request, Result>>()
  #queuedBytes = 0
  #isDraining = false

  constructor(runDecision: RunDecision, serve: Serve<Request, Result>, batchMax = BATCH.countMax) {
    this.#runDecision = runDecision
    this.#serve = serve
    this.#batchMax = batchMax
  }

  /**
   * @param signal drops the request, unless its decision has begun
   * @throws BrokerError OVERLOADED if the queue is full, or the error of the request or its decision; the signal's reason
   */
  add(request: Request, signal?: AbortSignal, sizeBytes = 0): Promise<Result> {
    if (this.#queue.size >= REQUEST_QUEUE.countMax || this.#queuedBytes >= REQUEST_QUEUE.bytesMax)
      return Promise.reject(queueFull())
    const result = Promise.withResolvers<Result>()
    this.#queue.add({ request, sizeBytes, signal, result })
    this.#queuedBytes += sizeBytes
    if (!this.#isDraining) void this.#drain()
    return result.promise
  }

  async #drain(): Promise<void> {
    this.#isDraining = true
    // The lookups of one RPC are added one by one.
    await Promise.resolve()
    // A batch is closed before its decision updates the index, which then has whatever was acknowledged before its requests.
    for (let batch = this.#nextBatch(); batch.length > 0; batch = this.#nextBatch()) await this.#run(batch)
    this.#isDraining = false
  }

  #nextBatch(): readonly Queued<Request, Result>[] {
    const batch = []
    let batchBytes = 0
    for (const queued of this.#queue) {
      if (!this.#isWanted(queued)) continue
      batchBytes += queued.sizeBytes
      if (batch.length === this.#batchMax || (batch.length > 0 && batchBytes > BATCH.bytesMax)) break
      batch.push(queued)
    }
    return batch
  }

  async #run(batch: readonly Queued<Request, Result>[]): Promise<void> {
    try {
      const outcomes = await this.#runDecision((decision) => {
        batch = batch.filter((queued) => this.#isWanted(queued))
        const requests = batch.map(({ request }) => request)
        return requests.length === 0 ? Promise.resolve([]) : this.#serve(decision, requests)
      })
      for (const [i, outcome] of outcomes.entries()) this.#settle(batch[i]!, outcome)
    } catch (error) {
      for (const queued of batch) this.#settle(queued, toError(error))
    }
  }

  /** Rejects an abandoned request. */
  #isWanted(queued: Queued<Request, Result>): boolean {
    if (queued.signal?.aborted !== true) return true
    this.#settle(queued, toError(queued.signal.reason))
    return false
  }

  #settle(queued: Queued<Request, Result>, outcome: Result | Error): void {
    this.#queue.delete(queued)
    this.#queuedBytes -= queued.sizeBytes
    if (outcome instanceof Error) queued.result.reject(outcome)
    else queued.result.resolve(outcome)
  }
}
