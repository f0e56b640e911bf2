import { Batcher } from '@sluice/foundation'

/** Loads many values with one query. Ids that are not found are omitted from the result. */
export type LoadAll<T> = (ids: readonly number[]) => Promise<ReadonlyMap<number, T>>

/** Returns a lookup by id. The lookups of one turn of the event loop share a query, so a thousand cost about as much as one. */
export function sharedLoads<T>(loadAll: LoadAll<T>): (id: number) => Promise<T | undefined> {
  const batcher = new Batcher<number, T | undefined>({
    name: 'loading of partitions',
    serve: async (ids) => {
      const found = await loadAll([...new Set(ids)])
      return ids.map((id) => found.get(id))
    },
  })
  return (id) => batcher.call('', id)
}
