import type { Dispatcher } from 'undici'

const HEADERS = ['content-type', 'application/json']

export interface RawAnswer {
  readonly status: number
  readonly body: Buffer
}

/** Makes a call without a stream for its answer, which would take processor time from the cluster that is measured. */
export function postJson(client: Dispatcher, path: string, body: string): Promise<RawAnswer> {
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
