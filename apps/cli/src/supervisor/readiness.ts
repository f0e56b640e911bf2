import { request } from 'node:http'
import { json } from 'node:stream/consumers'

/** Where a process says whether it is ready. */
export interface ReadyTarget {
  readonly host: string
  readonly port: number
  readonly path: string
}

/** Resolves with `true` when the target answers 200 within `timeoutMs`, else with what keeps it: the end of a sentence. */
export function readiness(target: ReadyTarget, timeoutMs: number): Promise<true | string> {
  return new Promise((resolve) => {
    // A connection of its own each time: one that is kept would hold up the other side's stop.
    const call = request(
      { ...target, host: reachable(target.host), agent: false, signal: AbortSignal.timeout(timeoutMs) },
      (response) => {
        if (response.statusCode === 200) {
          response.resume()
          response.once('error', () => undefined)
          resolve(true)
          return
        }
        const silent = `it answers with status ${response.statusCode ?? 0}`
        json(response).then(
          (body) => resolve(messageIn(body) ?? silent),
          () => resolve(silent),
        )
      },
    )
    call.once('error', (error: NodeJS.ErrnoException) =>
      resolve(error.code === 'ECONNREFUSED' ? 'it does not listen on its port yet' : 'it does not answer'),
    )
    call.end()
  })
}

/** The reason in the body of a failure. */
function messageIn(body: unknown): string | undefined {
  const hasMessage = typeof body === 'object' && body !== null && 'message' in body
  return hasMessage && typeof body.message === 'string' ? body.message : undefined
}

/** Where a server that listens on every address is found from this machine. */
export function reachable(host: string): string {
  if (host === '0.0.0.0' || host === '') return '127.0.0.1'
  return host === '::' ? '::1' : host
}
