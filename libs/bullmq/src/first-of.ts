/** Collects up to `count` items, and reads no further. `count` is at least 1. */
export async function firstOf<Item>(
  items: AsyncIterable<Item> | Iterable<Item>,
  count = Infinity,
): Promise<Item[]> {
  const first: Item[] = []
  for await (const item of items) if (first.push(item) >= count) break
  return first
}
