import * as fc from 'fast-check'
import { xorshift128plus } from 'pure-rand/generator/xorshift128plus'

/** Half of the values come from the edges of their range. */
const BIAS_FACTOR = 2

export class Draw {
  #seed: number

  constructor(seed: number) {
    this.#seed = seed
  }

  of<T>(values: fc.Arbitrary<T>): T {
    this.#seed = (Math.imul(this.#seed, 1_664_525) + 1_013_904_223) | 0
    const generator = xorshift128plus(this.#seed)
    // Its first numbers would follow the seed too closely.
    generator.jump()
    return values.generate(new fc.Random(generator), BIAS_FACTOR).value
  }

  chance(share: number): boolean {
    return this.of(fc.noBias(fc.integer({ min: 0, max: 999 }))) < share * 1000
  }

  /** @param items must not be empty */
  oneOf<T>(items: readonly T[]): T {
    return items[this.of(fc.noBias(fc.nat({ max: items.length - 1 })))]!
  }
}
