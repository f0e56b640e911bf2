/**
 * The connections that commit offsets without joining a group, as consumers that use `assign()` do. Such a consumer
 * commits nothing while its topic is quiet, so an open connection protects the group of its last commit from eviction.
 */
export class StandaloneClients {
  readonly #groupOf = new WeakMap<AbortSignal, string>()
  readonly #groups = new Map<string, number>()

  /** The number of connections, by group. */
  get groups(): ReadonlyMap<string, number> {
    return this.#groups
  }

  /** @param closed the signal that is aborted when the connection closes */
  noteCommit(closed: AbortSignal, group: string): void {
    const previous = this.#groupOf.get(closed)
    if (closed.aborted || previous === group) return
    if (previous === undefined)
      closed.addEventListener('abort', () => this.#count(this.#groupOf.get(closed)!, -1))
    else this.#count(previous, -1)
    this.#groupOf.set(closed, group)
    this.#count(group, 1)
  }

  #count(group: string, change: number): void {
    const count = (this.#groups.get(group) ?? 0) + change
    if (count === 0) this.#groups.delete(group)
    else this.#groups.set(group, count)
  }
}
