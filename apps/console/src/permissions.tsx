import type { API, ResponseOf } from '@sluice/contracts'
import { type ComponentChildren, createContext } from 'preact'
import { useContext, useMemo } from 'preact/hooks'
import { useResponse } from './use-response.js'

export type OperationId = keyof typeof API

/** Stands for a topic that the user has yet to choose. */
export const SOME_TOPIC = Symbol('some topic')

/** Tells whether the user's key allows an operation. Leave out `topic` if the request names none. */
export type May = (operation: OperationId, topic?: string | typeof SOME_TOPIC) => boolean

const EVERY_MS = 15_000

const Context = createContext<May>(() => false)

/**
 * Loads the user's permissions. If the write manager is down or too old to report them, everything is offered, so that an
 * operator can still act. The cluster checks each request in any case.
 */
export function Permissions({ children }: { readonly children: ComponentChildren }) {
  const { data, failure } = useResponse<ResponseOf<'getPermissions'>>('permissions', EVERY_MS)
  const isUnavailable = failure !== undefined && failure.code !== 'UNAUTHENTICATED'
  const may = useMemo(
    (): May => (data === undefined ? () => isUnavailable : mayOf(data)),
    [data, isUnavailable],
  )
  return <Context.Provider value={may}>{children}</Context.Provider>
}

export function useMay(): May {
  return useContext(Context)
}

interface AllowedParts {
  readonly to: OperationId
  readonly topic?: string | typeof SOME_TOPIC
  readonly children: ComponentChildren
}

/** Renders its children only if the user's key allows the operation. */
export function Allowed({ to, topic, children }: AllowedParts) {
  return useMay()(to, topic) ? <>{children}</> : null
}

function mayOf({ permissions }: ResponseOf<'getPermissions'>): May {
  const allowed = new Map(permissions.map(({ operation, topics }) => [operation, topics]))
  return (operation, topic) => {
    const patterns = allowed.get(operation)
    if (patterns === undefined || topic === SOME_TOPIC) return allowed.has(operation)
    return topic !== undefined && patterns.some((pattern) => matches(pattern, topic))
  }
}

function matches(pattern: string, topic: string): boolean {
  return pattern.endsWith('*') ? topic.startsWith(pattern.slice(0, -1)) : topic === pattern
}
