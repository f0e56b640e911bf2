import { createReadStream, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { addAbortSignal, type Readable } from 'node:stream'
import { type Line, TextLines } from './text-lines.js'

/** Where messages come from, a line each. */
export interface ProduceInput {
  /** The same for a later run that is given the same input; `undefined` for one that cannot be given again. */
  readonly name: string | undefined
  /** It can be read more than once. */
  readonly isFile: boolean
  /** Ends when `signal` aborts. @throws Error naming the line that is no text */
  readonly blocks: (signal: AbortSignal) => AsyncIterable<readonly Line[]>
}

const PIECE_BYTES = 256 * 1024

/** @throws Error when there is no such file */
export function fileInput(path: string): ProduceInput {
  const stats = statSync(path)
  if (stats.isDirectory()) throw new Error(`${path} is a directory, and a file is needed there`)
  return {
    name: resolve(path),
    isFile: stats.isFile(),
    blocks: (signal) => linesOf(createReadStream(path, { highWaterMark: PIECE_BYTES }), signal),
  }
}

export function streamInput(stream: Readable & { readonly isTTY?: boolean }): ProduceInput {
  return {
    name: stream.isTTY === true ? undefined : 'standard input',
    isFile: false,
    blocks: (signal) => linesOf(stream, signal),
  }
}

/** Messages of the command line; each may have several lines. */
export function textInput(texts: readonly string[]): ProduceInput {
  const lines = texts.map((text, i) => ({ number: i + 1, text }))
  return { name: undefined, isFile: false, blocks: () => toAsync([lines]) }
}

// eslint-disable-next-line @typescript-eslint/require-await -- there is nothing to wait for
async function* toAsync<Item>(items: Iterable<Item>): AsyncGenerator<Item, void, undefined> {
  yield* items
}

async function* linesOf(
  stream: Readable,
  signal: AbortSignal,
): AsyncGenerator<readonly Line[], void, undefined> {
  const lines = new TextLines()
  try {
    for await (const piece of addAbortSignal(signal, stream)) yield lines.write(piece as Buffer)
  } catch (error) {
    if (signal.aborted) return
    throw error
  }
  yield lines.end()
}
