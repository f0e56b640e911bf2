const NODE_SIZE_MAX = 32

interface TreeNode {
  /** The token of the only tree that may change the node in place. Any other tree copies the node first. */
  readonly owner: object
  /** Two numbers for each item. In an inner node, they are a lower bound of the child's keys. */
  readonly keys: number[]
  /** Values in a leaf, and otherwise nodes. Only the root can be empty. */
  readonly items: unknown[]
}

/**
 * Defines how values are summarised, and caches each node's summary in `byNode`. If a summary depends on more than the
 * values, `byNode` must not return a stale one.
 */
export interface Summaries<Value, Summary> {
  readonly of: (value: Value) => Summary
  readonly join: (a: Summary, b: Summary) => Summary
  readonly byNode: {
    get(node: object): Summary | undefined
    set(node: object, summary: Summary): unknown
  }
}

/**
 * The root of an empty tree. Its arrays are typed for doubles and objects like those of other nodes, so that V8 sees
 * few kinds of array.
 */
const EMPTY: TreeNode = { owner: {}, keys: [0.5].slice(1), items: [{}].slice(1) }

/**
 * A sorted map whose keys are pairs of numbers: a copy-on-write B+ tree. It stores and compares the numbers inline,
 * which is about twice as fast as calling a comparator on objects. Values must not be `undefined`.
 *
 * Each tree has an owner token, and changes only the nodes that carry it. `clone` shares the root and leaves both trees
 * with new tokens, so a later change to either tree copies the nodes on its path.
 */
export class PairTree<Value> {
  #owner = {}
  #root = EMPTY
  #height = 0
  #size = 0

  /** Returns an independent copy, in constant time. */
  clone(): PairTree<Value> {
    const copy = new PairTree<Value>()
    if (this.#size === 0) return copy
    copy.#root = this.#root
    copy.#height = this.#height
    copy.#size = this.#size
    this.#owner = {}
    return copy
  }

  get size(): number {
    return this.#size
  }

  get isEmpty(): boolean {
    return this.#size === 0
  }

  get first(): Value | undefined {
    if (this.#size === 0) return undefined
    let node = this.#root
    for (let height = this.#height; height > 0; height--) node = node.items[0] as TreeNode
    return node.items[0] as Value
  }

  get last(): Value | undefined {
    let node = this.#root
    for (let height = this.#height; height > 0; height--) node = node.items.at(-1) as TreeNode
    return node.items.at(-1) as Value | undefined
  }

  get(major: number, minor: number): Value | undefined {
    let node = this.#root
    for (let height = this.#height; height > 0; height--)
      node = node.items[childIndex(node, major, minor)] as TreeNode
    const index = countBefore(node, major, minor)
    return isAt(node, index, major, minor) ? (node.items[index] as Value) : undefined
  }

  atOrAfter(major: number, minor: number): Value | undefined {
    if (this.#size === 0) return undefined
    return nearest(this.#root, this.#height, major, minor, 1) as Value | undefined
  }

  before(major: number, minor: number): Value | undefined {
    if (this.#size === 0) return undefined
    return nearest(this.#root, this.#height, major, minor, -1) as Value | undefined
  }

  /** Appends the values whose major key is in [from, to) to `found`, in order. */
  collect(from: number, to: number, found: Value[] = []): Value[] {
    if (this.#size > 0) collect(this.#root, this.#height, from, to, found)
    return found
  }

  /** Yields the values in order, from the major key `from` on. The tree must not change during the iteration. */
  values(from = -Infinity): Generator<Value, undefined> {
    return valuesOf(this.#root, this.#height, from) as Generator<Value, undefined>
  }

  /**
   * Yields the values whose summaries are wanted, in order, and skips each node whose summary is not. It first
   * summarises the nodes that have changed since the last search.
   * @param compare if given, each node's items are visited in this order of their summaries, instead of by key
   */
  search<Summary>(
    summaries: Summaries<Value, Summary>,
    isWanted: (summary: Summary) => boolean,
    compare?: (a: Summary, b: Summary) => number,
  ): Generator<Value, undefined> {
    // With a new token, later changes copy the nodes, so a cached summary never becomes stale.
    this.#owner = {}
    return search(this.#root, this.#height, summaries, isWanted, compare)
  }

  /**
   * Caches the node summaries that `search` needs, in steps between which a task can pause. The tree may change between
   * the steps.
   */
  *summarise<Summary>(summaries: Summaries<Value, Summary>): Generator<number, void> {
    this.#owner = {}
    yield* summarise(this.#root, this.#height, summaries)
  }

  set(major: number, minor: number, value: Value): void {
    if (this.#size === 0) {
      this.#root = { owner: this.#owner, keys: [major, minor], items: [value] }
      this.#size = 1
      return
    }
    const root = (this.#root = this.#owned(this.#root))
    this.#set(root, this.#height, major, minor, value)
    if (root.items.length <= NODE_SIZE_MAX) return
    this.#root = { owner: this.#owner, keys: root.keys.slice(0, 2), items: [root] }
    this.#height++
    this.#split(this.#root, 0)
  }

  /** Removes a key. Returns false if it was absent. */
  delete(major: number, minor: number): boolean {
    if (this.#size === 0) return false
    if (this.#size === 1 && isAt(this.#root, 0, major, minor)) {
      this.#root = EMPTY
      this.#size = 0
      return true
    }
    this.#root = this.#owned(this.#root)
    const wasPresent = this.#delete(this.#root, this.#height, major, minor)
    for (; this.#height > 0 && this.#root.items.length === 1; this.#height--)
      this.#root = this.#root.items[0] as TreeNode
    if (wasPresent) this.#size--
    return wasPresent
  }

  #set(node: TreeNode, height: number, major: number, minor: number, value: Value): void {
    const count = countBefore(node, major, minor)
    const isPresent = isAt(node, count, major, minor)
    if (height === 0) {
      if (isPresent) node.items[count] = value
      else {
        insert(node, count, major, minor, value)
        this.#size++
      }
      return
    }
    if (count === 0) {
      node.keys[0] = major
      node.keys[1] = minor
    }
    const index = isPresent || count === 0 ? count : count - 1
    const child = this.#ownedChild(node, index)
    this.#set(child, height - 1, major, minor, value)
    if (child.items.length > NODE_SIZE_MAX) this.#split(node, index)
  }

  #delete(node: TreeNode, height: number, major: number, minor: number): boolean {
    if (height === 0) {
      const count = countBefore(node, major, minor)
      const isPresent = isAt(node, count, major, minor)
      if (isPresent) remove(node, count)
      return isPresent
    }
    const index = childIndex(node, major, minor)
    const child = this.#ownedChild(node, index)
    const wasPresent = this.#delete(child, height - 1, major, minor)
    if (child.items.length === 0) remove(node, index)
    else if (node.items.length > 1) this.#mergeIfSmall(node, Math.max(index - 1, 0))
    return wasPresent
  }

  #split(parent: TreeNode, index: number): void {
    const { keys, items } = parent.items[index] as TreeNode
    const owner = this.#owner
    const half = NODE_SIZE_MAX / 2
    // Both halves are copied with `slice`, whose arrays have no spare capacity.
    parent.items[index] = { owner, keys: keys.slice(0, 2 * half), items: items.slice(0, half) }
    const right = { owner, keys: keys.slice(2 * half), items: items.slice(half) }
    insert(parent, index + 1, right.keys[0]!, right.keys[1]!, right)
  }

  #mergeIfSmall(parent: TreeNode, index: number): void {
    const left = parent.items[index] as TreeNode
    const right = parent.items[index + 1] as TreeNode
    if (left.items.length + right.items.length > NODE_SIZE_MAX / 2) return
    parent.items[index] = {
      owner: this.#owner,
      keys: left.keys.concat(right.keys),
      items: left.items.concat(right.items),
    }
    remove(parent, index + 1)
  }

  #ownedChild(parent: TreeNode, index: number): TreeNode {
    return (parent.items[index] = this.#owned(parent.items[index] as TreeNode))
  }

  #owned(node: TreeNode): TreeNode {
    const owner = this.#owner
    return node.owner === owner ? node : { owner, keys: node.keys.slice(), items: node.items.slice() }
  }
}

function countBefore({ keys }: TreeNode, major: number, minor: number): number {
  let low = 0
  for (let high = keys.length >> 1; low < high;) {
    const middle = (low + high) >> 1
    const other = keys[2 * middle]!
    if (other < major || (other === major && keys[2 * middle + 1]! < minor)) low = middle + 1
    else high = middle
  }
  return low
}

function isAt({ keys }: TreeNode, index: number, major: number, minor: number): boolean {
  return 2 * index < keys.length && keys[2 * index] === major && keys[2 * index + 1] === minor
}

function childIndex(node: TreeNode, major: number, minor: number): number {
  const count = countBefore(node, major, minor)
  return count === 0 || isAt(node, count, major, minor) ? count : count - 1
}

function nearest(node: TreeNode, height: number, major: number, minor: number, direction: 1 | -1): unknown {
  const { items } = node
  let index =
    height > 0 ? childIndex(node, major, minor) : countBefore(node, major, minor) + Math.min(direction, 0)
  for (; index >= 0 && index < items.length; index += direction) {
    const found =
      height > 0 ? nearest(items[index] as TreeNode, height - 1, major, minor, direction) : items[index]
    if (found !== undefined) return found
  }
  return undefined
}

function startOf(node: TreeNode, height: number, major: number): number {
  return height > 0 ? childIndex(node, major, -Infinity) : countBefore(node, major, -Infinity)
}

function collect(node: TreeNode, height: number, from: number, to: number, found: unknown[]): void {
  const { keys, items } = node
  for (let i = startOf(node, height, from); i < items.length && keys[2 * i]! < to; i++)
    if (height > 0) collect(items[i] as TreeNode, height - 1, from, to, found)
    else found.push(items[i])
}

function* valuesOf(node: TreeNode, height: number, from: number): Generator<unknown, undefined> {
  for (let i = startOf(node, height, from); i < node.items.length; i++)
    if (height > 0) yield* valuesOf(node.items[i] as TreeNode, height - 1, from)
    else yield node.items[i]
}

function* search<Value, Summary>(
  node: TreeNode,
  height: number,
  summaries: Summaries<Value, Summary>,
  isWanted: (summary: Summary) => boolean,
  compare: ((a: Summary, b: Summary) => number) | undefined,
): Generator<Value, undefined> {
  const sorted =
    compare &&
    node.items
      .map((item) => ({ item, summary: summaryOf(item, height, summaries) }))
      .sort((a, b) => compare(a.summary, b.summary))
  for (let i = 0; i < node.items.length; i++) {
    const item = sorted === undefined ? node.items[i] : sorted[i]!.item
    if (!isWanted(sorted === undefined ? summaryOf(item, height, summaries) : sorted[i]!.summary)) continue
    if (height > 0) yield* search(item as TreeNode, height - 1, summaries, isWanted, compare)
    else yield item as Value
  }
}

function* summarise<Value, Summary>(
  node: TreeNode,
  height: number,
  summaries: Summaries<Value, Summary>,
): Generator<number, void> {
  for (const child of height > 0 ? (node.items as TreeNode[]) : []) {
    if (summaries.byNode.get(child) !== undefined) continue
    yield* summarise(child, height - 1, summaries)
    yield child.items.length
    summaryOf(child, height, summaries)
  }
}

/**
 * Returns the summary of a value or a node, and caches that of a node.
 * @param height the height of the item's parent
 */
function summaryOf<Value, Summary>(
  item: unknown,
  height: number,
  summaries: Summaries<Value, Summary>,
): Summary {
  if (height === 0) return summaries.of(item as Value)
  const node = item as TreeNode
  let summary = summaries.byNode.get(node)
  if (summary === undefined) {
    summary = node.items.map((child) => summaryOf(child, height - 1, summaries)).reduce(summaries.join)
    summaries.byNode.set(node, summary)
  }
  return summary
}

// For arrays this short, loops are faster than `splice`.

function insert({ keys, items }: TreeNode, index: number, major: number, minor: number, item: unknown): void {
  keys.push(major, minor)
  for (let i = items.push(item) - 1; i > index; i--) {
    keys[2 * i] = keys[2 * i - 2]!
    keys[2 * i + 1] = keys[2 * i - 1]!
    items[i] = items[i - 1]
  }
  keys[2 * index] = major
  keys[2 * index + 1] = minor
  items[index] = item
}

function remove({ keys, items }: TreeNode, index: number): void {
  for (let i = index + 1; i < items.length; i++) {
    keys[2 * i - 2] = keys[2 * i]!
    keys[2 * i - 1] = keys[2 * i + 1]!
    items[i - 1] = items[i]
  }
  keys.pop()
  keys.pop()
  items.pop()
}
