import { isDeepStrictEqual } from 'node:util'
import { invariant } from './invariant.js'

/** Asserts that a counter or an index equals its recomputed value. Maps and sets may differ in order. */
export function checkDerived<T>(name: string, kept: T, recomputed: T): void {
  invariant(isDeepStrictEqual(kept, recomputed), `${name} can be recomputed`)
}
