interface Closer {
  readonly name: string
  readonly close: () => unknown
}

/** Collects the resources that a startup opens, and closes all of them in reverse order, even if one fails to close. */
export class Closers {
  readonly #closers: Closer[] = []
  #closing: Promise<void> | undefined

  add(name: string, close: () => unknown): void {
    this.#closers.push({ name, close })
  }

  /** Closes everything once; a second call waits for the first. Rejects with an AggregateError of all failures. */
  closeAll(): Promise<void> {
    this.#closing ??= this.#run()
    return this.#closing
  }

  async #run(): Promise<void> {
    const failures: Error[] = []
    for (const closer of this.#closers.reverse()) {
      try {
        await closer.close()
      } catch (cause) {
        failures.push(new Error(`closing ${closer.name} failed`, { cause }))
      }
    }
    if (failures.length > 0) throw new AggregateError(failures, failures.map((f) => f.message).join('; '))
  }
}
