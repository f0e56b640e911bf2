import { type MessagePort, workerData } from 'node:worker_threads'
import { messageOf } from '@sluice/foundation'
import { startTemporaryPostgres } from '@sluice/postgres'
import pg from 'pg'

export interface ThreadData {
  readonly port: MessagePort
  /** Set to 1 after each response. */
  readonly hasResponse: Int32Array
}

export type ThreadRequest =
  | { readonly kind: 'query'; readonly sql: string; readonly values: readonly unknown[] }
  | { readonly kind: 'stop' }

export type Rows = readonly Readonly<Record<string, unknown>>[]

export type ThreadResponse =
  | { readonly kind: 'rows'; readonly rows: Rows }
  | { readonly kind: 'error'; readonly message: string; readonly code: string | undefined }

const { port, hasResponse } = workerData as ThreadData
const server = startTemporaryPostgres({ name: 'simulation' })
const session = server.then(async (started) => {
  const client = new pg.Client(await started.createDatabase('application'))
  await client.connect()
  return client
})

port.on('message', (request: ThreadRequest) => {
  handle(request).then(
    (rows) => respond({ kind: 'rows', rows }),
    (error: unknown) =>
      respond({ kind: 'error', message: messageOf(error), code: (error as pg.DatabaseError).code }),
  )
})

async function handle(request: ThreadRequest): Promise<Rows> {
  const client = await session
  // A script has one result for each statement.
  if (request.kind === 'query')
    return [await client.query(request.sql, [...request.values])].flat().at(-1)!.rows as Rows
  await client.end()
  await (await server).stop()
  return []
}

function respond(response: ThreadResponse): void {
  port.postMessage(response)
  Atomics.store(hasResponse, 0, 1)
  Atomics.notify(hasResponse, 0)
}
