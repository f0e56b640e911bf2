import type { Clock } from '@sluice/foundation'
import { failureSentence } from '../../../terminal/system-failure.js'
import type { ProduceRun } from './produce-run.js'
import { counted } from '../../../terminal/amount-text.js'

type Counts = Pick<ProduceRun, 'doneCount' | 'storedCount' | 'duplicateCount' | 'isInDoubt' | 'lastPlace'>

export class ProduceReport {
  readonly #topic: string
  readonly #total: number | undefined
  readonly #hint: string
  readonly #clock: Clock
  readonly #startedAt: number

  /** @param parts.total number of messages in the input, if known */
  constructor(parts: {
    readonly topic: string
    readonly total: number | undefined
    readonly isResumable: boolean
    readonly clock: Clock
  }) {
    this.#topic = parts.topic
    this.#total = parts.total
    this.#hint = parts.isResumable ? '; run the same command with --resume to continue' : ''
    this.#clock = parts.clock
    this.#startedAt = parts.clock.monotonic()
  }

  progress({ doneCount, storedCount }: Counts): string {
    const perSecond = Math.round((storedCount * 1000) / (this.#clock.monotonic() - this.#startedAt))
    const total = this.#total
    const share = total === undefined ? '' : ` of ${total} (${Math.floor((doneCount * 100) / total)} %)`
    return `${doneCount}${share} ${(total ?? doneCount) === 1 ? 'message' : 'messages'}, ${perSecond} msg/s`
  }

  /** Extends an error with the number of messages that were stored before it. */
  failure({ storedCount, doneCount, isInDoubt }: Counts, error: unknown): unknown {
    if (storedCount === 0 && !isInDoubt) return error
    const doubt = isInDoubt ? ', and some later ones may be stored too' : ''
    const reached = `${messages(doneCount)} stored${doubt}${this.#hint}`
    return new Error(`${failureSentence(error)}\n${reached}`, { cause: error })
  }

  stopped({ doneCount, isInDoubt }: Counts): string {
    return `Stopped: ${messages(doneCount)} stored${doneCount === 0 && !isInDoubt ? '' : this.#hint}.`
  }

  done({ storedCount, duplicateCount, doneCount, lastPlace }: Counts): string {
    if (doneCount === 0) return 'There were no messages.'
    const dueAt = lastPlace?.deliver_at
    if (dueAt !== undefined && duplicateCount === 0)
      return `${messages(doneCount)} scheduled in ${this.#topic}, ${doneCount === 1 ? '' : 'the last one '}for ${new Date(dueAt).toISOString()}.`
    if (doneCount === 1 && lastPlace !== undefined && dueAt === undefined)
      return `1 message ${duplicateCount === 0 ? 'is' : 'was already'} stored, in ${lastPlace.partition} at offset ${lastPlace.offset}.`
    const earlier = doneCount - storedCount
    const more = earlier === 0 ? '' : `, after ${earlier} from an earlier run`
    const skipped = duplicateCount === 0 ? '' : ` Duplicates skipped: ${duplicateCount}.`
    return `${messages(storedCount - duplicateCount)} stored in ${this.#topic}${more}.${skipped}`
  }
}

/** Extends an error that ended the run before any message was stored. */
export function nothingPublished(error: unknown): Error {
  return new Error(`${failureSentence(error)}\nThis run published nothing.`, { cause: error })
}

function messages(count: number): string {
  return counted(count, 'message is', 'messages are')
}
