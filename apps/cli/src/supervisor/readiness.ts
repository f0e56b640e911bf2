import { fetchDirectly } from '@sluice/service'
import { httpAddress } from './address.js'

export interface ReadyTarget {
  readonly host: string
  readonly port: number
  readonly path: string
}

/** Resolves with `true` after a 200 within `timeoutMs`, or else with the reason why the process is not ready. */
export async function readiness(
  { host, port, path }: ReadyTarget,
  timeoutMs: number,
): Promise<true | string> {
  try {
    const response = await fetchDirectly(httpAddress(host, port) + path, {
      signal: AbortSignal.timeout(timeoutMs),
    })
    if (response.status === 200) return true
    const body: unknown = await response.json().catch(() => undefined)
    return messageIn(body) ?? `it responds with status ${response.status}`
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    return code === 'ECONNREFUSED' ? 'it is not listening on its port yet' : 'it does not respond'
  }
}

function messageIn(body: unknown): string | undefined {
  const hasMessage = typeof body === 'object' && body !== null && 'message' in body
  return hasMessage && typeof body.message === 'string' ? body.message : undefined
}
