import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { readIfPresent, toError, writeDurably } from '@sluice/foundation'
import type { NodeMark } from './node-mark.js'
import type { MarkStore } from './rollback-watch.js'

const FILE = 'marks.json'
const FORMAT = 1
const FIELDS = ['node', 'directory', 'epoch', 'run', 'position'] as const

/** Stores a node's marks in its data directory, outside the write-ahead log. */
export class MarkFile implements MarkStore {
  readonly saved: readonly NodeMark[]
  readonly #path: string
  readonly #onError: (error: Error) => void
  #waiting: readonly NodeMark[] | undefined
  #writing: Promise<void> | undefined
  #isFailing = false

  private constructor(path: string, saved: readonly NodeMark[], onError: (error: Error) => void) {
    this.saved = saved
    this.#path = path
    this.#onError = onError
  }

  /** @param onError called for an unreadable file, which counts as empty, and for the first of consecutive failed writes */
  static async open(directory: string, onError: (error: Error) => void): Promise<MarkFile> {
    const path = join(directory, FILE)
    try {
      const text = await readIfPresent(path)
      return new MarkFile(path, text === undefined ? [] : parseMarks(text), onError)
    } catch (cause) {
      onError(new Error(`${path} is unreadable, and will be replaced`, { cause }))
      return new MarkFile(path, [], onError)
    }
  }

  save(marks: readonly NodeMark[]): void {
    this.#waiting = marks
    this.#writing ??= this.#writeWaiting()
  }

  /** Waits for the writes in progress. */
  async close(): Promise<void> {
    await this.#writing
  }

  async #writeWaiting(): Promise<void> {
    for (let marks = this.#waiting; marks !== undefined; marks = this.#waiting) {
      this.#waiting = undefined
      try {
        await writeDurably(
          this.#path,
          `${JSON.stringify({ format: FORMAT, marks, crc: checksumOf(marks) })}\n`,
        )
        this.#isFailing = false
      } catch (error) {
        if (!this.#isFailing) this.#onError(toError(error))
        this.#isFailing = true
      }
    }
    this.#writing = undefined
  }
}

function parseMarks(text: string): readonly NodeMark[] {
  const { format, marks, crc } = (JSON.parse(text) ?? {}) as Record<string, unknown>
  if (format !== FORMAT || !Array.isArray(marks) || !marks.every(isMark))
    throw new Error(`expected a list of marks in format ${FORMAT}`)
  if (crc !== checksumOf(marks)) throw new Error('the checksum is wrong')
  return marks
}

/** A corrupt number could make an intact node recover. */
function checksumOf(marks: readonly NodeMark[]): number {
  return crc32(JSON.stringify(marks))
}

function isMark(value: unknown): value is NodeMark {
  const fields = (value ?? {}) as Record<string, unknown>
  return FIELDS.every((name) => Number.isSafeInteger(fields[name]) && (fields[name] as number) >= 0)
}
