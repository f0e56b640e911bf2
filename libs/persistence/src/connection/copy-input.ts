import type pg from 'pg'
import { COPY_DATA, LENGTH_BYTES } from './copy-data-splitter.js'
import { runCopy } from './copy-statement.js'

const COPY_DONE = 0x63

/**
 * The rows of a `COPY … FROM STDIN`. Kysely does not support COPY, so they are passed as the statement's only
 * parameter. The connection sends them after the statement, within its current transaction.
 */
export class CopyInput {
  readonly #parts: readonly Uint8Array[]

  constructor(parts: readonly Uint8Array[]) {
    this.#parts = parts
  }

  /** Runs the COPY statement, and resolves when the server has accepted all rows. */
  async send(client: pg.ClientBase, statement: string): Promise<Pick<pg.QueryResult, 'command' | 'rows'>> {
    const sizeBytes = this.#parts.reduce((sum, part) => sum + part.length, 0)
    await runCopy(client, statement, {
      handleCopyInResponse: ({ stream }) => {
        stream.cork()
        stream.write(messageHeader(COPY_DATA, sizeBytes))
        for (const part of this.#parts) stream.write(part)
        stream.write(messageHeader(COPY_DONE, 0))
        stream.uncork()
      },
    })
    return { command: 'COPY', rows: [] }
  }
}

function messageHeader(type: number, bodyBytes: number): Buffer {
  const header = Buffer.allocUnsafe(1 + LENGTH_BYTES)
  header[0] = type
  header.writeUInt32BE(LENGTH_BYTES + bodyBytes, 1)
  return header
}
