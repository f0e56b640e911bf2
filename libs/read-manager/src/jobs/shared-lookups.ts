import { nextTurn } from '@sluice/foundation'

type Search<Query, Found> = (scope: string, queries: readonly Query[]) => Promise<readonly Found[]>

/** Batches the lookups in one scope, such as a topic, that start in one turn of the event loop. */
export class SharedLookups<Query, Found> {
  readonly #countMax: number
  readonly #search: Search<Query, Found>
  /** The search of each scope that has not started yet. */
  readonly #pending = new Map<
    string,
    { readonly queries: Query[]; readonly found: Promise<readonly Found[]> }
  >()

  constructor(countMax: number, search: Search<Query, Found>) {
    this.#countMax = countMax
    this.#search = search
  }

  async find(scope: string, query: Query): Promise<Found> {
    let batch = this.#pending.get(scope)
    if (batch === undefined || batch.queries.length === this.#countMax) {
      const queries: Query[] = []
      const found = nextTurn().then(() => {
        this.#pending.delete(scope)
        return this.#search(scope, queries)
      })
      this.#pending.set(scope, (batch = { queries, found }))
    }
    const index = batch.queries.push(query) - 1
    return (await batch.found)[index]!
  }
}
