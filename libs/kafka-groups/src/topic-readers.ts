/** The lowest offset of all groups in a partition, and a group that has it. */
export interface LowestOffset {
  readonly group: string
  readonly offset: number
}

type Offsets = ReadonlyMap<number, { readonly offset: number }>

/** The groups that have offsets for one topic. Lowest offsets are cached, so idle groups are not scanned repeatedly. */
export class TopicReaders {
  readonly #groups = new Map<string, Offsets>()
  readonly #lowest = new Map<number, LowestOffset>()

  get isEmpty(): boolean {
    return this.#groups.size === 0
  }

  names(): string[] {
    return [...this.#groups.keys()]
  }

  /** Call it after each change of a group's offset. @param offsets all of the group's offsets in the topic */
  update(group: string, partition: number, offsets: Offsets): void {
    const countBefore = this.#groups.size
    if (offsets.size === 0) this.#groups.delete(group)
    else this.#groups.set(group, offsets)
    if (this.#groups.size !== countBefore) this.#lowest.clear()
    const lowest = this.#lowest.get(partition)
    if (lowest !== undefined && (lowest.group === group || positionIn(offsets, partition) < lowest.offset))
      this.#lowest.delete(partition)
  }

  lowest(partition: number): LowestOffset | undefined {
    let lowest = this.#lowest.get(partition)
    if (lowest !== undefined) return lowest
    for (const [group, offsets] of this.#groups) {
      const offset = positionIn(offsets, partition)
      if (lowest === undefined || offset < lowest.offset) lowest = { group, offset }
    }
    if (lowest !== undefined) this.#lowest.set(partition, lowest)
    return lowest
  }

  /** Returns the index and the cached offsets, for comparison with a copy. It leaves the cache unchanged. */
  derived(): unknown {
    const isCurrent = ([partition, { group, offset }]: [number, LowestOffset]): boolean =>
      positionIn(this.#groups.get(group)!, partition) === offset &&
      [...this.#groups.values()].every((offsets) => positionIn(offsets, partition) >= offset)
    return { groups: this.#groups, outdated: [...this.#lowest].filter((entry) => !isCurrent(entry)) }
  }
}

/** A group without an offset in a partition may still need all of its messages. */
function positionIn(offsets: Offsets, partition: number): number {
  return Math.max(offsets.get(partition)?.offset ?? 0, 0)
}
