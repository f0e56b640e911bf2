import { type Sluice, SluiceError } from '@sluice/client'
import type { JobProgress } from 'bullmq'
import { ignoring } from '../errors.js'
import type { Keep } from '../keep.js'
import { nextRunOf } from '../next-run.js'
import { DAY_MS, SideTopic } from './side-topic.js'

/** BullMQ's view of a job's attempts, as of the last one that did not complete it. */
export interface History {
  readonly made: number
  readonly started: number
  readonly stalls: number
  readonly endedInStall?: boolean
  readonly failedReason?: string | undefined
  readonly stacktrace?: string | undefined
  readonly delayMs?: number | undefined
}

/** The value of each kind of note. The notes of a job are named by its receipt id. */
interface Values {
  readonly data: string
  readonly progress: JobProgress
  readonly history: History
  /** The JSON of a result that is too large for an ack. */
  readonly result: string
  /** The end of a backoff that is too long for a nack. */
  readonly dueAt: number
  /** The argument of `changeDelay()`. */
  readonly delayMs: number
  readonly removed: true
  /** The `removeOnComplete` or `removeOnFail` of the worker that has last finished a job without its own. */
  readonly keep: Keep
  readonly meta: string
  readonly flag: true
  readonly time: number
  readonly rate: number
  readonly client: { readonly name: string; readonly expiresAt: number }
}

export const JOB_NOTES = ['data', 'progress', 'history', 'result', 'dueAt', 'delayMs', 'removed'] as const

const CHARACTERS_MAX = 64 * 1024 * 1024

/**
 * The mutable state that a message cannot hold, in a compacted topic. Reads use a copy in memory, which `refresh()` updates.
 * A job that simply completes has no note.
 */
export class Notes {
  readonly topic: SideTopic
  /** Resolves when the copy has every note that was stored before the call. */
  readonly refresh = nextRunOf(() => this.#refresh())
  #copy = emptyCopy()

  constructor(sluice: Sluice, topic: string) {
    const settings = { compacted: true, retentionMs: null, tombstoneRetentionMs: DAY_MS }
    this.topic = new SideTopic(sluice, `${topic}.bullmq-notes`, settings)
  }

  /** If true, only essential notes are added, and those of finished jobs are evicted. */
  get isCrowded(): boolean {
    return this.#copy.characters > CHARACTERS_MAX / 2
  }

  get<Kind extends keyof Values>(kind: Kind, name: string): Values[Kind] | undefined {
    const json = this.#copy.kinds.get(kind)?.get(name)
    return json === undefined ? undefined : (JSON.parse(json) as Values[Kind])
  }

  names(kind: keyof Values): string[] {
    return [...(this.#copy.kinds.get(kind)?.keys() ?? [])]
  }

  async set<Kind extends keyof Values>(kind: Kind, name: string, value: Values[Kind]): Promise<void> {
    const isFull = this.#copy.characters > CHARACTERS_MAX && JOB_NOTES.some((one) => one === kind)
    if (isFull && this.get(kind, name) === undefined) {
      const text = `Cannot store the ${kind} of job ${name}, because ${this.topic.name} holds 64 MiB. Let jobs finish, or remove some.`
      throw new SluiceError('OVERLOADED', text, { retriable: true, outcome: 'no' })
    }
    await this.topic.append(`${kind}/${name}`, JSON.stringify(value))
  }

  /** Refresh the copy first, because a note that it lacks is not deleted. */
  async delete(kind: keyof Values, name: string): Promise<boolean> {
    if (this.get(kind, name) === undefined) return false
    await this.topic.append(`${kind}/${name}`, undefined)
    return true
  }

  async #refresh(): Promise<void> {
    // An old copy may have missed tombstones that compaction has deleted since.
    const isRecent = Date.now() - this.#copy.readAt < DAY_MS / 2
    const updated = isRecent
      ? await this.#update(this.#copy).catch(ignoring('OFFSET_OUT_OF_RANGE'))
      : undefined
    this.#copy = updated ?? (await this.#update(emptyCopy((await this.topic.bounds()).start)))
  }

  async #update(copy: Copy): Promise<Copy> {
    for await (const { messages, partitions } of this.topic.read(copy.offset)) {
      for (const { key = '', message, tombstone } of messages)
        apply(copy, key, tombstone ? undefined : message)
      copy.offset = partitions[0].to
    }
    copy.readAt = Date.now()
    return copy
  }
}

interface Copy {
  readonly kinds: Map<string, Map<string, string>>
  characters: number
  offset: number
  readAt: number
}

function emptyCopy(offset = 0): Copy {
  return { kinds: new Map(), characters: 0, offset, readAt: Date.now() }
}

function apply(copy: Copy, key: string, json: string | undefined): void {
  const kind = key.slice(0, key.indexOf('/'))
  const name = key.slice(kind.length + 1)
  const values = copy.kinds.get(kind) ?? new Map<string, string>()
  const sizeOf = (value: string | undefined): number => (value === undefined ? 0 : key.length + value.length)
  copy.kinds.set(kind, values)
  copy.characters += sizeOf(json) - sizeOf(values.get(name))
  if (json === undefined) values.delete(name)
  else values.set(name, json)
}
