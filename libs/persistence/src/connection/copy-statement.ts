import type pg from 'pg'

interface CopyHandlers {
  /** Called when the server is ready for the rows of a `COPY … FROM STDIN`. */
  readonly handleCopyInResponse?: (connection: pg.Connection) => void
}

/** Runs a COPY statement through the driver's interface for custom queries, without the copies that streams make. */
export function runCopy(
  client: pg.ClientBase,
  statement: string,
  handlers: CopyHandlers = {},
): Promise<void> {
  return new Promise((resolve, reject) => {
    const query = {
      // The driver wraps this function if the connection has a query timeout.
      callback: (error?: Error): void => (error === undefined ? resolve() : reject(error)),
      submit: (connection: pg.Connection): void => connection.query(statement),
      handleCommandComplete: (): void => undefined,
      handleReadyForQuery: (): void => query.callback(),
      handleError: (error: Error): void => query.callback(error),
      ...handlers,
    }
    client.query(query)
  })
}
