import type { KeyOutcome } from '@sluice/domain'
import { DuplicateBudget } from './duplicate-budget.js'
import { IdRing } from './id-ring.js'

/**
 * How many calls, or messages with an id of their own, one partition remembers to recognise when they come
 * again: at 5,000 a second in one partition those of 13 seconds, at 100 a second those of ten minutes.
 */
export const DUPLICATE_WINDOW_CALLS = 65_536
/** How often a partition is aged until what it remembers is forgotten; it is aged once a minute. */
const AGES = 10

/** Stands for "nothing was stored" where an offset is expected. */
const FENCED_OFFSET = -1
/** The fields of an id. */
const OFFSET = 0
const AT = 1

/**
 * The newest ids of a partition with what became of them. Only a leader decides by it, so replicas need
 * not forget at the same moment.
 */
export class DuplicateWindow {
  readonly #budget: DuplicateBudget
  readonly #ring = new IdRing(2)
  /** How many ids were added in each of the last minutes, oldest first. */
  #ages = [0]

  constructor(budget = new DuplicateBudget()) {
    this.#budget = budget
    budget.open(this)
  }

  /** How many ids it remembers. */
  get size(): number {
    return this.#ring.size
  }

  get(id: string): KeyOutcome | undefined {
    const position = this.#ring.find(id)
    if (position === undefined) return undefined
    const baseOffset = this.#ring.field(position, OFFSET)
    if (baseOffset === FENCED_OFFSET) return { kind: 'fenced' }
    return { kind: 'stored', baseOffset, at: this.#ring.field(position, AT) }
  }

  /** An id that is added again counts from now. @param id 32 hexadecimal digits */
  add(id: string, known: KeyOutcome): void {
    if (this.size === DUPLICATE_WINDOW_CALLS) this.#forgetOldest()
    this.#budget.takeOne()
    this.#ages[this.#ages.length - 1]!++
    this.#ring.push(id, known.kind === 'fenced' ? [FENCED_OFFSET, 0] : [known.baseOffset, known.at])
  }

  /** To be called once a minute: forgets what was added ten calls ago. */
  grow(): void {
    this.#ages.push(0)
    if (this.#ages.length > AGES) {
      this.forget(this.#ages[0]!)
      this.#ages.shift()
    }
    this.#ring.shrink()
  }

  /** Forgets the oldest ids. */
  forget(count: number): void {
    for (let i = 0; i < count; i++) this.#forgetOldest()
  }

  /** Gives its part of the budget back; it must not be used any more. */
  close(): void {
    this.#budget.close(this)
    this.#ring.clear()
  }

  #forgetOldest(): void {
    this.#ring.removeOldest()
    this.#budget.giveOne()
    this.#ages[this.#ages.findIndex((added) => added > 0)]!--
  }
}
