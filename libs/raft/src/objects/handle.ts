import type { SessionClient } from './session-client.js'

export interface CallOptions {
  /** Cancels the wait. The call may still be applied. */
  readonly signal?: AbortSignal
  /** Timeout for the call, in milliseconds. The call may still be applied after it. */
  readonly timeoutMs?: number
  /** Retries the call automatically, and ensures that it is applied at most once. */
  readonly session?: SessionClient
}

/** The asynchronous form of a method, as a handle exposes it. */
type Asynchronous<F> = F extends (...args: infer A) => infer R ? (...args: A) => Promise<Awaited<R>> : never

type MethodNames<T> = { [K in keyof T]: T[K] extends (...args: never[]) => unknown ? K : never }[keyof T]

/**
 * A handle to a replicated object. Methods that are marked as replicated are applied on all nodes. All other methods
 * are linearizable reads: they run on this node once it has applied everything that completed before the call. `local`
 * is the object itself, for immediate reads that may be stale.
 */
export type Replicated<T> = {
  readonly [K in Exclude<MethodNames<T>, 'capture' | 'restore'>]: Asynchronous<T[K]>
} & {
  readonly local: T
  /** Returns a handle to the same object whose calls use these options. */
  with(options: CallOptions): Replicated<T>
}

/** Executes the calls made through a handle. */
export interface Caller {
  call(object: string, method: string, args: readonly unknown[], options: CallOptions): Promise<unknown>
}

/**
 * Names that a handle does not expose: `then`, which `await` looks for, and the methods that only the state machine
 * calls.
 */
const NO_CALLS: ReadonlySet<string> = new Set(['then', 'capture', 'restore'])

export function handleOf<T extends object>(
  caller: Caller,
  object: string,
  target: T,
  options: CallOptions = {},
): Replicated<T> {
  const methods = new Map<string, unknown>()
  const proxy = new Proxy(Object.create(null) as object, {
    get: (_nothing, key) => {
      if (key === 'local') return target
      if (key === 'with')
        return (more: CallOptions) => handleOf(caller, object, target, { ...options, ...more })
      if (typeof key !== 'string' || NO_CALLS.has(key)) return undefined
      const known = methods.get(key)
      if (known !== undefined) return known
      if (typeof (target as Record<string, unknown>)[key] !== 'function') return undefined
      const method = (...args: readonly unknown[]): Promise<unknown> =>
        caller.call(object, key, args, options)
      methods.set(key, method)
      return method
    },
    has: (_nothing, key) => key === 'local' || key === 'with' || key in target,
  })
  return proxy as Replicated<T>
}
