/**
 * Returns the same integer, in V8's unboxed representation if it fits. An integer that is read as a float64 is boxed.
 * Storing it changes the shape of the object, and of every object that it is copied to, which discards optimised code.
 */
export function unboxed(integer: number): number {
  return Math.trunc(integer)
}

/**
 * Keeps small integers unboxed in all objects that have the shape of `sample`, and returns `sample`. After one large
 * number, V8 would box every value of that field, unless the field has also held something other than a number.
 */
export function withUnboxedFields<T extends object>(sample: T): T {
  for (const [field, value] of Object.entries(sample)) {
    Reflect.set(sample, field, undefined)
    Reflect.set(sample, field, value)
  }
  return sample
}
