import type { Random } from '@sluice/foundation'

/** Chooses each candidate once per cycle. A cycle starts at a random one, so that frequent restarts starve none. */
export class CheckCycle<T> {
  #remaining: T[] = []

  next(candidates: readonly T[], random: Random): T | undefined {
    const current = new Set(candidates)
    this.#remaining = this.#remaining.filter((one) => current.has(one))
    if (this.#remaining.length === 0) this.#remaining = rotated(candidates, random)
    return this.#remaining.pop()
  }
}

export function rotated<T>(items: readonly T[], random: Random): T[] {
  const start = items.length < 2 ? 0 : Math.floor(random.next() * items.length)
  return [...items.slice(start), ...items.slice(0, start)]
}
