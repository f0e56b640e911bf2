export interface ListParts<Item> {
  readonly keyOf: (item: Item) => string
  readonly create: (item: Item) => HTMLElement
  readonly update: (element: HTMLElement, item: Item) => void
}

/**
 * Updates a list's children to match `items`. An existing item keeps its element, so focus and text selection survive.
 */
export function showItems<Item>(
  list: HTMLElement,
  items: readonly Item[],
  { keyOf, create, update }: ListParts<Item>,
): void {
  const keys = new Set(items.map(keyOf))
  const elements = new Map<string, HTMLElement>()
  for (const element of Array.from(list.children) as HTMLElement[]) {
    const key = element.dataset['key'] ?? ''
    if (keys.has(key)) elements.set(key, element)
    else element.remove()
  }
  let next = list.firstElementChild
  for (const item of items) {
    const key = keyOf(item)
    const element = elements.get(key) ?? create(item)
    element.dataset['key'] = key
    update(element, item)
    if (element === next) next = next.nextElementSibling
    else list.insertBefore(element, next)
  }
}
