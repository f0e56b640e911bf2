import { nextTurn } from '@sluice/foundation'

const ITEMS_PER_STEP = 500

/** Like `Task.map`, for the requests that producing and fetching wait for, which must not queue behind tasks. */
export async function mapInSteps<Item, Result>(
  items: Iterable<Item>,
  map: (item: Item) => Result | Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  for (const item of items) if (results.push(await map(item)) % ITEMS_PER_STEP === 0) await nextTurn()
  return results
}
