import { useCallback, useEffect, useState } from 'preact/hooks'
import { ApiFailure, request } from './api.js'

export interface ResponseState<T> {
  /** The latest successful response. It is kept when a later request fails. */
  readonly data: T | undefined
  /** When the request that returned the latest successful response was sent, in milliseconds since the epoch. */
  readonly at: number
  readonly failure: ApiFailure | undefined
  readonly reload: () => void
}

interface State<T> {
  readonly path: string | undefined
  readonly data?: T | undefined
  readonly at: number
  readonly failure?: ApiFailure | undefined
}

/**
 * Sends a GET request to the API and returns the response as component state.
 * @param path no request is sent while it is undefined
 * @param everyMs polling interval; polling pauses while the tab is hidden
 * @param get replaces the single request; it must be the same function in every render
 */
export function useResponse<T>(
  path: string | undefined,
  everyMs?: number,
  get: (path: string) => Promise<T> = getOnce,
): ResponseState<T> {
  const [state, setState] = useState<State<T>>({ path, at: 0 })
  const [reloadCount, setReloadCount] = useState(0)
  useEffect(() => {
    if (path === undefined) return undefined
    let isOpen = true
    let timer: number | undefined
    const load = async (): Promise<void> => {
      const next = await outcomeOf(path, get)
      if (!isOpen) return
      setState((before) =>
        next.failure !== undefined && before.path === path ? { ...before, failure: next.failure } : next,
      )
      if (everyMs !== undefined) timer = window.setTimeout(again, everyMs)
    }
    // A hidden tab stops polling until it becomes visible again.
    const again = (): void => {
      if (document.hidden) document.addEventListener('visibilitychange', again, { once: true })
      else void load()
    }
    void load()
    return () => {
      isOpen = false
      window.clearTimeout(timer)
      document.removeEventListener('visibilitychange', again)
    }
  }, [path, everyMs, get, reloadCount])
  const reload = useCallback(() => setReloadCount((before) => before + 1), [])
  // Do not show data that was loaded for the previous path.
  const { data, at, failure } = state.path === path ? state : { data: undefined, at: 0, failure: undefined }
  return { data, at, failure, reload }
}

function getOnce<T>(path: string): Promise<T> {
  return request<T>('GET', path)
}

async function outcomeOf<T>(path: string, get: (path: string) => Promise<T>): Promise<State<T>> {
  const at = Date.now()
  try {
    return { path, at, data: await get(path) }
  } catch (error) {
    if (error instanceof ApiFailure) return { path, at, failure: error }
    throw error
  }
}
