/** Runs one stream's commands for the same ack id in order of arrival, and all others concurrently. */
export class CommandOrder {
  /** The newest command for each ack id, until that command has ended. */
  readonly #newest = new Map<unknown, Promise<unknown>>()

  async run<Result>(ackIds: readonly unknown[], execute: () => Promise<Result>): Promise<Result> {
    const earlier = new Set(ackIds.flatMap((id) => this.#newest.get(id) ?? []))
    const running = earlier.size === 0 ? execute() : Promise.allSettled(earlier).then(execute)
    for (const id of ackIds) this.#newest.set(id, running)
    try {
      return await running
    } finally {
      for (const id of ackIds) if (this.#newest.get(id) === running) this.#newest.delete(id)
    }
  }
}
