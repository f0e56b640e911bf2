import { SluiceError } from '@sluice/client'
import { type Clock, delay, messageOf, type RateSpacer } from '@sluice/foundation'
import { type LineFormat, messageOfLine, parsesLines } from './message-fields.js'
import type { MessageSender, NumberedMessage, Place } from './message-sender.js'
import { InputDigest, type ProduceState, type ProduceStateFile, type SendingState } from './produce-state.js'
import { type Line, locationOf } from './text-lines.js'
import { counted } from '../../../terminal/amount-text.js'

export interface ProduceRunParts {
  readonly blocks: AsyncIterable<readonly Line[]>
  readonly format: LineFormat
  readonly sender: Pick<MessageSender, 'target' | 'send'>
  readonly rate: RateSpacer
  /** Without it, the run cannot be resumed. */
  readonly stateFile: Pick<ProduceStateFile, 'write' | 'remove'> | undefined
  /** The position at which the interrupted run stopped. */
  readonly start?: StartPoint | undefined
  /** Stops publishing after the batch that is in flight. */
  readonly signal: AbortSignal
  readonly clock: Clock
  readonly onProgress: (run: ProduceRun) => void
  readonly onStored?: ((places: readonly Place[]) => void) | undefined
}

export interface StartPoint {
  readonly state: ProduceState
  /** Number of in-doubt messages that `--doubtful skip` skips. */
  readonly leftOutCount: number
  /** Whether the cluster can still deduplicate the in-doubt messages. */
  readonly canDeduplicate: boolean
}

const BATCH_MESSAGES_MAX = 2000
/** Maximum total length of the lines in a batch, in UTF-16 code units. A longer line gets its own batch. */
const BATCH_LENGTH_MAX = 512 * 1024

/** Publishes lines in order, one batch at a time, and saves its progress before each batch. */
export class ProduceRun {
  readonly #parts: ProduceRunParts
  readonly #digest: InputDigest
  #doneCount = 0
  #storedCount = 0
  #duplicateCount = 0
  #lastPlace: Place | undefined
  /** Whether this run has written the state file. */
  #hasSaved = false
  /** The in-doubt batch: messages up to `upTo` were sent without a response, and may or may not be stored. */
  #doubt: (Omit<SendingState, 'count'> & { readonly upTo: number }) | undefined

  constructor(parts: ProduceRunParts) {
    this.#parts = parts
    this.#digest = new InputDigest(parts.format)
    const { storedCount = 0, sending } = parts.start?.state ?? {}
    if (sending !== undefined && parts.start?.canDeduplicate === true) {
      const { count, ...more } = sending
      this.#doubt = { ...more, upTo: storedCount + count }
    }
  }

  /** Messages that are stored or skipped, including those of the runs that this one resumes. */
  get doneCount(): number {
    return this.#doneCount
  }

  /** Messages that the cluster has acknowledged to this run. */
  get storedCount(): number {
    return this.#storedCount
  }

  /** Acknowledged messages whose dedup key the topic already had. */
  get duplicateCount(): number {
    return this.#duplicateCount
  }

  get lastPlace(): Place | undefined {
    return this.#lastPlace
  }

  get isInDoubt(): boolean {
    return this.#doubt !== undefined && this.#doubt.upTo > this.#doneCount
  }

  /**
   * Publishes the input until it ends or the signal aborts.
   * @throws Error if a line cannot be published; all earlier batches are stored, and no later batch has been sent
   */
  async run(): Promise<void> {
    const { signal, stateFile } = this.#parts
    try {
      for await (const block of this.#unsent()) {
        for (const batch of batchesOf(block, batchSizeAt(this.#parts.rate.perSecond))) {
          await this.#send(batch)
          if (signal.aborted) break
        }
        if (signal.aborted) break
      }
    } catch (error) {
      this.#saveProgress()
      throw error
    }
    if (signal.aborted) this.#saveProgress()
    else stateFile?.remove()
  }

  async #send(lines: readonly Line[]): Promise<void> {
    const { format, sender, rate, signal, clock, stateFile, onProgress } = this.#parts
    const messages = lines.map((line) => numbered(line, format))
    await delay(rate.delayBefore(lines.length), signal).catch(() => undefined)
    if (signal.aborted) return
    // An in-doubt batch must be resent to the same partition, so that the cluster can deduplicate it.
    const before = this.isInDoubt ? this.#doubt : undefined
    const target = before ?? (await sender.target())
    this.#doubt = before ?? {
      ...target,
      at: clock.now(),
      digest: this.#digest.valueWith(lines),
      upTo: this.#doneCount + lines.length,
    }
    stateFile?.write(this.#state())
    this.#hasSaved = true
    let places: readonly Place[]
    try {
      places = await sender.send(messages, this.#doneCount, target)
    } catch (error) {
      if (error instanceof SluiceError && error.outcome === 'no') this.#doubt = before
      throw error
    }
    this.#take(lines)
    this.#storedCount += lines.length
    this.#duplicateCount += places.filter(
      ({ duplicate }, i) => duplicate === true && messages[i]!.fields.dedup_key !== undefined,
    ).length
    this.#lastPlace = places.at(-1)
    this.#parts.onStored?.(places)
    onProgress(this)
  }

  /**
   * Yields the input lines that still have to be published. When resuming, throws if the lines that the interrupted
   * invocation sent have changed since.
   */
  async *#unsent(): AsyncGenerator<readonly Line[], void, undefined> {
    const { blocks, start } = this.#parts
    const knownCount = start?.state.storedCount ?? 0
    const firstCount = knownCount + (start?.leftOutCount ?? 0)
    let isKnown = start === undefined
    const compare = (): void => {
      if (isKnown || this.#doneCount < knownCount) return
      if (this.#digest.value() !== start?.state.digest) throw changed(knownCount)
      isKnown = true
    }
    compare()
    let doubtful: readonly Line[] = []
    for await (const block of blocks) {
      let rest = block
      for (const end of [knownCount, firstCount]) {
        const count = Math.min(rest.length, Math.max(0, end - this.#doneCount))
        this.#take(rest.slice(0, count))
        rest = rest.slice(count)
        compare()
      }
      if (this.isInDoubt) {
        const missingCount = this.#doubt!.upTo - this.#doneCount - doubtful.length
        doubtful = [...doubtful, ...rest.slice(0, missingCount)]
        if (rest.length < missingCount) continue
        rest = rest.slice(missingCount)
        // The cluster would drop a changed line as a duplicate of the original one.
        if (this.#digest.valueWith(doubtful) !== this.#doubt!.digest) throw doubtfulChanged(doubtful)
        yield doubtful
        doubtful = []
      }
      if (rest.length > 0) yield rest
    }
    if (this.#parts.signal.aborted) return
    if (!isKnown) throw changed(knownCount)
    if (doubtful.length > 0) throw doubtfulChanged(doubtful)
  }

  #take(lines: readonly Line[]): void {
    this.#digest.add(lines)
    this.#doneCount += lines.length
  }

  /** Saves the progress for `--resume`. No request is in flight. */
  #saveProgress(): void {
    const { stateFile } = this.#parts
    // Keep the state of an earlier run until this run has sent something.
    if (!this.#hasSaved) return
    if (this.#doneCount === 0 && !this.isInDoubt) stateFile?.remove()
    else stateFile?.write(this.#state())
  }

  #state(): ProduceState {
    const state = { storedCount: this.#doneCount, digest: this.#digest.value() }
    if (this.#doubt === undefined || !this.isInDoubt) return state
    const { upTo, ...sending } = this.#doubt
    return { ...state, sending: { ...sending, count: upTo - this.#doneCount } }
  }
}

export async function checkLines(
  blocks: AsyncIterable<readonly Line[]>,
  format: LineFormat,
): Promise<number> {
  let count = 0
  for await (const block of blocks) {
    if (parsesLines(format)) for (const line of block) numbered(line, format)
    count += block.length
  }
  return count
}

function numbered(line: Line, format: LineFormat): NumberedMessage {
  try {
    return { line, fields: messageOfLine(line.text, format) }
  } catch (error) {
    throw new Error(`${locationOf(line)}: ${messageOf(error)}`, { cause: error })
  }
}

function* batchesOf(
  lines: readonly Line[],
  batchSizeMax: number,
): Generator<readonly Line[], void, undefined> {
  const countMax = Math.min(batchSizeMax, BATCH_MESSAGES_MAX)
  let begin = 0
  let length = 0
  for (const [i, { text }] of lines.entries()) {
    if (i > begin && (i - begin >= countMax || length + text.length > BATCH_LENGTH_MAX)) {
      yield lines.slice(begin, i)
      begin = i
      length = 0
    }
    length += text.length
  }
  if (begin < lines.length) yield lines.slice(begin)
}

function changed(count: number): Error {
  return new Error(
    `cannot resume: the first ${counted(count, 'message is', 'messages are')} already stored, but the input or the flags that format it have changed. ` +
      'Nothing was sent. Leave out --resume to publish everything again',
  )
}

function doubtfulChanged(lines: readonly Line[]): Error {
  return new Error(
    `cannot resume: lines ${lines[0]!.number} to ${lines.at(-1)!.number} may already be stored, but they have changed. Nothing was sent. ` +
      'Check whether the topic has them, then add --doubtful send or --doubtful skip',
  )
}

/** Returns a tenth of a second's worth of messages, which keeps the rate smooth. */
export function batchSizeAt(perSecond: number): number {
  return Math.max(1, Math.floor(perSecond / 10))
}
