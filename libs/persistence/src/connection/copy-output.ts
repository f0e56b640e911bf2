import { freeBuffer, invariant, systemClock } from '@sluice/foundation'
import type pg from 'pg'
import { CopyDataSplitter } from './copy-data-splitter.js'
import { runCopy } from './copy-statement.js'

/** A read fails, and its connection is closed, if the server sends no output for this long. */
const SILENCE_MS = 30_000
/** Caches count only the output's length, so the buffer that it keeps alive must not be much larger. */
const USED_SHARE_MIN = 0.85

/** Runs a `COPY … TO STDOUT`, and returns its output. `expectedBytes` is the initial size of the buffer. */
export async function copyOutput(pool: pg.Pool, statement: string, expectedBytes: number): Promise<Buffer> {
  const client = await pool.connect()
  let output: Buffer = Buffer.allocUnsafeSlow(expectedBytes)
  let length = 0
  let failure: Error | undefined
  let watch: NodeJS.Timeout | undefined
  const silence = new Promise<never>((_resolve, reject) => {
    watch = systemClock.setTimeout(
      () => reject(new Error(`the database sent no data for ${SILENCE_MS} ms`)),
      SILENCE_MS,
    )
  })
  try {
    const endDiversion = divertCopyData(client, (chunk, start, end) => {
      const needed = length + end - start
      if (needed > output.length) output = resize(output, length, 2 * needed)
      length += chunk.copy(output, length, start, end)
      watch?.refresh()
    })
    await Promise.race([runCopy(client, statement), silence])
    endDiversion()
    return length < output.length * USED_SHARE_MIN
      ? resize(output, length, length)
      : output.subarray(0, length)
  } catch (error) {
    failure = error as Error
    throw error
  } finally {
    systemClock.clearTimeout(watch)
    // A connection whose response was not read completely cannot be reused.
    client.release(failure)
  }
}

/** Takes the COPY output from an idle connection's socket before the driver parses it, until the result is called. */
function divertCopyData(
  client: pg.PoolClient,
  onCopyData: (chunk: Buffer, start: number, end: number) => void,
): () => void {
  const { stream } = client.connection
  const [parse, ...others] = stream.listeners('data') as ((chunk: Buffer) => void)[]
  invariant(parse !== undefined && others.length === 0, 'only the driver reads its socket')
  const splitter = new CopyDataSplitter({ onCopyData, onOther: parse })
  const split = (chunk: Buffer): void => splitter.push(chunk)
  stream.on('data', split).off('data', parse)
  return () => stream.on('data', parse).off('data', split)
}

function resize(buffer: Buffer, usedBytes: number, sizeBytes: number): Buffer {
  const resized = Buffer.allocUnsafeSlow(sizeBytes)
  buffer.copy(resized, 0, 0, usedBytes)
  freeBuffer(buffer)
  return resized
}
