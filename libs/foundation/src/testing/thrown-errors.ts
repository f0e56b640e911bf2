/**
 * Runs a function on each input and returns the errors that it threw, in order. A fuzz test checks both their type and their
 * number: an assertion inside a `catch` alone also passes when the function accepts everything.
 */
export function thrownErrors<T>(inputs: readonly T[], run: (input: T) => unknown): readonly unknown[] {
  const errors: unknown[] = []
  for (const input of inputs) {
    try {
      run(input)
    } catch (error) {
      errors.push(error)
    }
  }
  return errors
}
