import { BrokerError } from '@sluice/domain'
import { type Deferred, deferred, toError } from '@sluice/foundation'

/** A batch always has at least one edit. */
const BATCH = { countMax: 500, bytesMax: 512 * 1024 }
const QUEUE = { countMax: 10_000, bytesMax: 64 * 1024 * 1024 }

/** Commits edits, and returns their results. It may stop early, but handles at least the first edit. */
type Commit<Edit, Result> = (edits: readonly Edit[]) => Promise<readonly (Result | Error)[]>

interface Queued<Edit, Result> {
  readonly edit: Edit
  readonly sizeBytes: number
  readonly result: Deferred<Result>
}

/**
 * Group commit for the edits of a schedule log. Only one batch is in flight, so a release round waits for at most one
 * commit, however many edits are queued.
 */
export class EditBatcher<Edit, Result> {
  readonly #commit: Commit<Edit, Result>
  /** Includes the batch in flight. */
  readonly #queue: Queued<Edit, Result>[] = []
  #queuedBytes = 0

  constructor(commit: Commit<Edit, Result>) {
    this.#commit = commit
  }

  /** @throws BrokerError OVERLOADED if the queue is full, or the error of the edit or its commit */
  add(edit: Edit, sizeBytes = 0): Promise<Result> {
    if (this.#queue.length >= QUEUE.countMax || this.#queuedBytes >= QUEUE.bytesMax)
      throw new BrokerError(
        'OVERLOADED',
        'too many schedule edits are queued for the topic; retry with backoff',
        {
          component: 'broker',
          outcome: 'no',
        },
      )
    const queued = {
      edit,
      sizeBytes,
      result: deferred<Result>(),
    }
    this.#queuedBytes += queued.sizeBytes
    if (this.#queue.push(queued) === 1) void this.#drain()
    return queued.result.promise
  }

  async #drain(): Promise<void> {
    while (this.#queue.length > 0) {
      const edits = this.#nextBatch()
      const results = await this.#commit(edits).catch((error: unknown) => edits.map(() => toError(error)))
      for (const [i, { sizeBytes, result }] of this.#queue.splice(0, results.length).entries()) {
        const outcome = results[i]!
        this.#queuedBytes -= sizeBytes
        if (outcome instanceof Error) result.reject(outcome)
        else result.resolve(outcome)
      }
    }
  }

  #nextBatch(): readonly Edit[] {
    const edits: Edit[] = []
    let batchBytes = 0
    for (const { edit, sizeBytes } of this.#queue) {
      batchBytes += sizeBytes
      if (edits.length === BATCH.countMax || (edits.length > 0 && batchBytes > BATCH.bytesMax)) break
      edits.push(edit)
    }
    return edits
  }
}
