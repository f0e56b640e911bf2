export interface Queue<Item> {
  readonly size: number
  /** The item that `shift` would return. */
  readonly first: Item | undefined
  push(item: Item): void
  shift(): Item | undefined
}

export class Fifo<Item> implements Queue<Item> {
  readonly #items: Item[] = []

  get size(): number {
    return this.#items.length
  }

  get first(): Item | undefined {
    return this.#items[0]
  }

  push(item: Item): void {
    this.#items.push(item)
  }

  shift(): Item | undefined {
    return this.#items.shift()
  }
}

/** A queue in which keys take turns. Each key has a queue of its own while it has items. */
export class Rotation<Item> implements Queue<Item> {
  readonly #keyOf: (item: Item) => unknown
  readonly #createQueue: () => Queue<Item>
  /** In the order of their turns. */
  readonly #queues = new Map<unknown, Queue<Item>>()
  #size = 0

  constructor(keyOf: (item: Item) => unknown, createQueue: () => Queue<Item> = () => new Fifo()) {
    this.#keyOf = keyOf
    this.#createQueue = createQueue
  }

  get size(): number {
    return this.#size
  }

  get first(): Item | undefined {
    return this.#queues.values().next().value?.first
  }

  push(item: Item): void {
    const key = this.#keyOf(item)
    const queue = this.#queues.get(key) ?? this.#createQueue()
    this.#queues.set(key, queue)
    queue.push(item)
    this.#size++
  }

  shift(): Item | undefined {
    const first = this.#queues.entries().next()
    if (first.done === true) return undefined
    const [key, queue] = first.value
    const item = queue.shift()
    this.#queues.delete(key)
    if (queue.size > 0) this.#queues.set(key, queue)
    this.#size--
    return item
  }
}
