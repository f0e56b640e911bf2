import { SluiceError } from '@sluice/client'
import { type Clock, delay, messageOf } from '@sluice/foundation'
import { type LineFormat, messageOfLine } from './message-fields.js'
import type { MessageSender, NumberedMessage, Place } from './message-sender.js'
import type { Pace } from './pace.js'
import { InputDigest, type ProduceState, type ProduceStateFile, type SendingState } from './produce-state.js'
import type { Line } from './text-lines.js'

export interface ProduceRunParts {
  readonly blocks: AsyncIterable<readonly Line[]>
  readonly format: LineFormat
  readonly sender: Pick<MessageSender, 'target' | 'send'>
  readonly pace: Pace
  /** Without it the run cannot be resumed. */
  readonly stateFile: Pick<ProduceStateFile, 'write' | 'remove'> | undefined
  /** Where an earlier run came to. */
  readonly start?: StartPoint | undefined
  /** Ends the run behind the batch that is on its way. */
  readonly signal: AbortSignal
  readonly clock: Clock
  /** Called after each batch. */
  readonly onProgress: (run: ProduceRun) => void
}

/** The messages of an earlier run. */
export interface StartPoint {
  readonly state: ProduceState
  /** Messages behind the stored ones that are not sent again. */
  readonly leftOutCount: number
  /** The cluster still knows the messages that may be stored, and stores them once. */
  readonly isRemembered: boolean
}

const BATCH_MESSAGES_MAX = 2000
/** Of the lines in a batch, in UTF-16 units; a longer line travels alone. */
const BATCH_LENGTH_MAX = 512 * 1024

/** Publishes lines in order, a batch at a time, and notes how far it is before each one. */
export class ProduceRun {
  readonly #parts: ProduceRunParts
  readonly #digest: InputDigest
  /** Messages from the start of the input that need not be sent any more. */
  #doneCount = 0
  #storedCount = 0
  #duplicateCount = 0
  #lastPlace: Place | undefined
  /** The state file is this run's. */
  #isNoted = false
  /** Messages up to this one may be stored by a call whose answer is lost. */
  #doubt: (Omit<SendingState, 'count'> & { readonly upTo: number }) | undefined

  constructor(parts: ProduceRunParts) {
    this.#parts = parts
    this.#digest = new InputDigest(parts.format)
    const { storedCount = 0, sending } = parts.start?.state ?? {}
    if (sending !== undefined && parts.start?.isRemembered === true) {
      const { count, ...more } = sending
      this.#doubt = { ...more, upTo: storedCount + count }
    }
  }

  /** Messages from the start of the input, those of earlier runs included. */
  get doneCount(): number {
    return this.#doneCount
  }

  /** Messages that this run has stored. */
  get storedCount(): number {
    return this.#storedCount
  }

  /** Messages of `storedCount` that were skipped, because the topic had their dedup key. */
  get duplicateCount(): number {
    return this.#duplicateCount
  }

  get lastPlace(): Place | undefined {
    return this.#lastPlace
  }

  /** Nobody knows whether the next messages are stored. */
  get isInDoubt(): boolean {
    return this.#doubt !== undefined && this.#doubt.upTo > this.#doneCount
  }

  /** @throws Error when a line cannot be sent; everything before its batch is stored, and nothing behind it */
  async run(): Promise<void> {
    const { signal, stateFile } = this.#parts
    try {
      for await (const block of this.#unsent()) {
        for (const batch of batchesOf(block, this.#parts.pace.togetherMax)) {
          await this.#send(batch)
          if (signal.aborted) break
        }
        if (signal.aborted) break
      }
    } catch (error) {
      this.#noteStop()
      throw error
    }
    if (signal.aborted) this.#noteStop()
    else stateFile?.remove()
  }

  async #send(lines: readonly Line[]): Promise<void> {
    const { format, sender, pace, signal, clock, stateFile, onProgress } = this.#parts
    const messages = lines.map((line) => numbered(line, format))
    await delay(pace.take(lines.length, clock.monotonic()), signal).catch(() => undefined)
    if (signal.aborted) return
    // What may be stored already must come to the same partition, for the cluster to know it again.
    const before = this.isInDoubt ? this.#doubt : undefined
    const target = before ?? (await sender.target())
    this.#doubt = before ?? {
      ...target,
      at: clock.now(),
      digest: this.#digest.valueWith(lines),
      upTo: this.#doneCount + lines.length,
    }
    stateFile?.write(this.#state())
    this.#isNoted = true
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
    onProgress(this)
  }

  /** The lines behind those of an earlier run. @throws Error when those are not the same any more */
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
        // The cluster would take a line that was changed for the one that it has.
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

  /** No call is on its way any more. */
  #noteStop(): void {
    const { stateFile } = this.#parts
    // The state of an earlier run holds until this one has sent something.
    if (!this.#isNoted) return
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

/** Finds the first line that cannot be sent, before anything is. @returns how many messages there are */
export async function checkLines(
  blocks: AsyncIterable<readonly Line[]>,
  format: LineFormat,
): Promise<number> {
  let count = 0
  for await (const block of blocks) {
    // Every line is a message of its own, unless the format says more.
    if (format.isJson || format.keySeparator !== undefined) for (const line of block) numbered(line, format)
    count += block.length
  }
  return count
}

function numbered(line: Line, format: LineFormat): NumberedMessage {
  try {
    return { line: line.number, fields: messageOfLine(line.text, format) }
  } catch (error) {
    throw new Error(`line ${line.number}: ${messageOf(error)}`, { cause: error })
  }
}

function* batchesOf(
  lines: readonly Line[],
  togetherMax: number,
): Generator<readonly Line[], void, undefined> {
  const countMax = Math.min(togetherMax, BATCH_MESSAGES_MAX)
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
    `the input, or how it is to be read, is not the same any more in its first ${count} messages, which are stored: ` +
      'nothing was sent. Without --resume everything is sent anew',
  )
}

function doubtfulChanged(lines: readonly Line[]): Error {
  return new Error(
    `lines ${lines[0]!.number} to ${lines.at(-1)!.number} may be stored, and are not the same any more: nothing was sent. ` +
      'Look whether they are, and add --doubtful send or --doubtful skip',
  )
}
