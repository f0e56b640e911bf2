import { request } from 'node:http'

export interface RequestOptions {
  readonly method: string
  readonly port: number
  readonly path: string
  readonly body?: Uint8Array
  /** Idle timeout in milliseconds; 0 disables it. */
  readonly silentMs: number
}

/**
 * Sends one request on a new connection, as the log's clients do. Returns true if a complete response arrived, whatever
 * its status, and false if the response was missing, truncated or timed out.
 */
export function sendRequest(options: RequestOptions): Promise<boolean> {
  const { method, port, path, body = new Uint8Array(0), silentMs } = options
  return new Promise((resolve) => {
    const sent = request({
      host: '127.0.0.1',
      port,
      path,
      method,
      agent: false,
      timeout: silentMs,
      headers: { 'content-length': body.length },
    })
    sent.on('response', (response) => {
      response.resume()
      response.on('error', () => resolve(false))
      response.on('end', () => resolve(response.complete))
      response.on('close', () => resolve(false))
    })
    sent.on('timeout', () => sent.destroy())
    sent.on('error', () => resolve(false))
    sent.end(body)
  })
}
