import type { NewJob } from '../application/protocol.js'

/** Translates between one server's generated ids and the names of their jobs. A custom id stands for itself. */
export class JobIds {
  /** The id that `add()` returned for each job since the last `obliterate()`, by custom id or name. */
  readonly #ids = new Map<string, string>()
  readonly #names = new Map<string, string>()
  /** The generated ids since the last `obliterate()`. If `add()` returns one again, the new job was deduplicated. */
  readonly #returned = new Set<string>()

  record({ name, opts }: NewJob, id: string): void {
    this.#ids.set(opts.jobId ?? name, id)
    if (opts.jobId !== undefined || this.#returned.has(id)) return
    this.#returned.add(id)
    this.#names.set(id, name)
  }

  /** Forgets the jobs after `obliterate()`, because Redis then generates their ids again. Late events can still be named. */
  restart(): void {
    this.#returned.clear()
    for (const [job, id] of this.#ids) if (job !== id) this.#ids.delete(job)
  }

  get jobs(): string[] {
    return [...this.#ids.keys()]
  }

  idOf(job: string): string {
    return this.#ids.get(job) ?? job
  }

  nameOf(id: string): string {
    return this.#names.get(id) ?? id
  }

  /** Replaces the generated ids in an error message. */
  withNames(message: string): string {
    return message.replaceAll(/(?<=[Jj]ob )\S+?(?=\.?(?: |$))/g, (id) => this.nameOf(id))
  }
}
