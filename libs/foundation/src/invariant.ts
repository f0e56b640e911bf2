/** A violated invariant, which means a bug in Sluice. Never catch it to continue. */
export class InvariantError extends Error {
  override readonly name = 'InvariantError'
}

/** Asserts a condition that Sluice's own code guarantees. The check also runs in production. */
export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantError(message)
}

/** Makes a `switch` over a union exhaustive: a missing case becomes a compile error. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable: ${JSON.stringify(value)}`)
}
