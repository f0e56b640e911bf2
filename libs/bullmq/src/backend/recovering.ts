import type { Verifier } from '../queue/verifier.js'

/** The public methods of a part, which can be copied to another object. */
type Methods<Part> = Pick<Part, keyof Part>

/**
 * Returns the asynchronous methods of a part of the backend, each of which runs once more if a topic or the group was missing.
 * That is safe for methods that only read, or that set a state.
 */
export function recovering<Part extends object>(verifier: Verifier, part: Part): Methods<Part> {
  const methods = part as Record<string, (...args: unknown[]) => Promise<unknown>>
  const names = Object.getOwnPropertyNames(Object.getPrototypeOf(part)).filter(
    (name) => name !== 'constructor',
  )
  const recoveringOf =
    (name: string) =>
    (...args: unknown[]) =>
      verifier.recovering(() => methods[name]!(...args))
  return Object.fromEntries(names.map((name) => [name, recoveringOf(name)])) as Methods<Part>
}
