import type { Verifier } from '../queue/verifier.js'

/**
 * Returns a part of the backend whose asynchronous methods run once more if a topic or the group was missing. That is safe
 * for methods that only read, or that set a state.
 */
export function recovering<Part extends object>(verifier: Verifier, part: Part): Part {
  return new Proxy(part, {
    get(target, name) {
      const method = Reflect.get(target, name) as (...args: unknown[]) => Promise<unknown>
      return (...args: unknown[]) => verifier.recovering(() => method.apply(target, args))
    },
  })
}
