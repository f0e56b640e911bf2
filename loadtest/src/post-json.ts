import type { Dispatcher } from 'undici'

const HEADERS = ['content-type', 'application/json']

export interface RawResponse {
  readonly status: number
  readonly body: Buffer
}

/** Sends a POST request without a response stream, which would take CPU time from the cluster under test. */
export function postJson(client: Dispatcher, path: string, body: string): Promise<RawResponse> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let status = 0
    client.dispatch(
      { method: 'POST', path, headers: HEADERS, body },
      {
        onRequestStart: () => undefined,
        onResponseStart: (_controller, code) => void (status = code),
        onResponseData: (_controller, chunk) => void chunks.push(chunk),
        onResponseEnd: () =>
          resolve({ status, body: chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks) }),
        onResponseError: (_controller, error) => reject(error),
      },
    )
  })
}
