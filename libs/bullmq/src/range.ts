/** Selects a range as BullMQ does: `end` is inclusive, and a negative index counts from the end. */
export function rangeOf<Item>(items: readonly Item[], start: number, end: number): Item[] {
  return items.slice(start, end === -1 ? undefined : end + 1)
}

export async function firstOf<Item>(items: AsyncIterable<Item>, count = Infinity): Promise<Item[]> {
  const first: Item[] = []
  for await (const item of items) if (first.push(item) >= count) break
  return first
}
