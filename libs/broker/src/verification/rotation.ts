import type { Random } from '@sluice/foundation'

/** Gives each candidate one turn per cycle. A cycle starts at a random one, so that frequent restarts starve none. */
export class Rotation<T> {
  #turns: T[] = []

  next(candidates: readonly T[], random: Random): T | undefined {
    const current = new Set(candidates)
    this.#turns = this.#turns.filter((one) => current.has(one))
    if (this.#turns.length === 0) this.#turns = rotated(candidates, random)
    return this.#turns.pop()
  }
}

export function rotated<T>(items: readonly T[], random: Random): T[] {
  const start = items.length < 2 ? 0 : Math.floor(random.next() * items.length)
  return [...items.slice(start), ...items.slice(0, start)]
}
