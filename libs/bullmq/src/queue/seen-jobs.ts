const SEEN_MAX = 10_000

/**
 * The job that the application has last received for each custom id, until a last event for that id arrives. BullMQ tells
 * a wait only the id, which a new job can take before the wait has looked it up.
 */
export class SeenJobs {
  readonly #byId = new Map<string, { receiptId?: string }>()

  /** Begins a request for a job. Pass its receipt id to the returned function, which keeps nothing that may be outdated. */
  expect(jobId: string): (receiptId: string) => void {
    const seen: { receiptId?: string } = {}
    this.forget(jobId)
    this.#byId.set(jobId, seen)
    if (this.#byId.size > SEEN_MAX) this.forget(this.#byId.keys().next().value!)
    return (receiptId) => {
      seen.receiptId = receiptId
      if (this.receiptIdOf(jobId) !== receiptId) this.forget(jobId)
    }
  }

  receiptIdOf(jobId: string): string | undefined {
    return this.#byId.get(jobId)?.receiptId
  }

  forget(jobId: string): void {
    this.#byId.delete(jobId)
  }
}
