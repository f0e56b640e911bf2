import { SluiceError } from '@sluice/client'
import { ignoring } from '../errors.js'
import { nextRunOf } from '../next-run.js'
import { JOB_NOTES, type NoteKind, type NoteName, type NoteValue } from './note-table.js'
import { DAY_MS, type Owner, SideTopic } from './side-topic.js'
import type { Verifier } from './verifier.js'

const CHARACTERS_MAX = 64 * 1024 * 1024
/**
 * The limits for new notes of jobs once the notes exceed `CHARACTERS_MAX`: the length of such a note, and the number of
 * notes of its kind. Small notes are still accepted, because the retry or removal that makes room needs one.
 */
const RESERVE = { characters: 200, countPerKind: 100_000 }

/**
 * The mutable state that a message cannot hold, in a compacted topic. Reads use a copy in memory, which `refresh()` updates.
 * A write reaches the copy only with the next refresh. `note-table.ts` declares each note, and a job that simply completes
 * has none.
 */
export class Notes {
  readonly topic: SideTopic
  /** Resolves when the copy has every note that was stored before the call. */
  readonly refresh = nextRunOf(() => this.#verifier.recovering(() => this.#refresh()))
  /** Receives the key and the timestamp of each message that a refresh reads, including tombstones. */
  onRead: ((key: string, timestamp: number) => void) | undefined
  readonly #verifier: Verifier
  #copy = emptyCopy()
  /** Whether the next refresh must read the topic from its start. */
  #isOutdated = true
  #hasNewJobNote = false

  constructor(owner: Owner) {
    this.#verifier = owner.verifier
    const settings = { compacted: true, retentionMs: null, tombstoneRetentionMs: DAY_MS }
    this.topic = new SideTopic(owner, 'notes', settings)
  }

  /**
   * Whether the notes use over half of their limit. Only essential notes are then added, and those of finished jobs are
   * evicted.
   */
  get isCrowded(): boolean {
    return this.#copy.characters > CHARACTERS_MAX / 2
  }

  /** Whether the copy has a note of a job, or this process has stored one since. */
  get hasJobNotes(): boolean {
    return this.#hasNewJobNote || JOB_NOTES.some((kind) => (this.#copy.kinds.get(kind)?.size ?? 0) > 0)
  }

  get<Kind extends NoteKind>(kind: Kind, name: NoteName<Kind>): NoteValue<Kind> | undefined {
    const json = this.#copy.kinds.get(kind)?.get(name)
    return json === undefined ? undefined : (JSON.parse(json) as NoteValue<Kind>)
  }

  names<Kind extends NoteKind>(kind: Kind): NoteName<Kind>[] {
    return [...(this.#copy.kinds.get(kind)?.keys() ?? [])] as NoteName<Kind>[]
  }

  async set<Kind extends NoteKind>(kind: Kind, name: NoteName<Kind>, value: NoteValue<Kind>): Promise<void> {
    const isJobNote = JOB_NOTES.some((one) => one === kind)
    const isFull = this.#copy.characters > CHARACTERS_MAX && isJobNote
    const json = JSON.stringify(value)
    const count = this.#copy.kinds.get(kind)?.size ?? 0
    const fitsReserve = json.length <= RESERVE.characters && count < RESERVE.countPerKind
    if (isFull && !fitsReserve && this.get(kind, name) === undefined) {
      const text = `Cannot store the ${kind} of job ${name}, because ${this.topic.name} holds 64 MiB. Let jobs finish, or retry or remove failed jobs.`
      throw new SluiceError('OVERLOADED', text, { retriable: true, outcome: 'no' })
    }
    await this.topic.append(`${kind}/${name}`, json)
    this.#hasNewJobNote ||= isJobNote
  }

  /** Deletes a note, and returns whether it existed. Refresh the copy first, because a note that the copy lacks is not deleted. */
  async delete<Kind extends NoteKind>(kind: Kind, name: NoteName<Kind>): Promise<boolean> {
    if (this.get(kind, name) === undefined) return false
    await this.writeTombstone(kind, name)
    return true
  }

  /** Deletes a note even if the copy does not have it. */
  async writeTombstone<Kind extends NoteKind>(kind: Kind, name: NoteName<Kind>): Promise<void> {
    await this.topic.append(`${kind}/${name}`, undefined)
  }

  /** Replaces the copy, because the topic has been created again or restored. */
  reload(): Promise<void> {
    this.#isOutdated = true
    return this.refresh()
  }

  async #refresh(): Promise<void> {
    this.#hasNewJobNote = false
    // An old copy may have missed tombstones that compaction has deleted since.
    const isRecent = !this.#isOutdated && Date.now() - this.#copy.readAt < DAY_MS / 2
    if (isRecent && (await this.#update(this.#copy).catch(ignoring('OFFSET_OUT_OF_RANGE')))) return
    this.#isOutdated = false
    try {
      let copy: Copy
      do copy = emptyCopy(await this.topic.bounds())
      while (!(await this.#update(copy)))
      const hasChanged = this.#copy.lineage !== undefined && this.#copy.lineage !== copy.lineage
      this.#copy = copy
      if (hasChanged) await this.#verifier.recheck()
    } catch (error) {
      this.#isOutdated = true
      throw error
    }
  }

  /**
   * Reads the topic's new messages into the copy. Returns false if the topic is no longer the one that the copy was
   * read from.
   */
  async #update(copy: Copy): Promise<boolean> {
    for await (const { messages, partitions, topic_lineage: lineage } of this.topic.read(copy.offset)) {
      if (lineage !== copy.lineage) return false
      for (const { key = '', message, tombstone, timestamp } of messages) {
        apply(copy, key, tombstone ? undefined : message)
        this.onRead?.(key, timestamp)
      }
      copy.offset = partitions[0].to
    }
    copy.readAt = Date.now()
    return true
  }
}

interface Copy {
  readonly kinds: Map<string, Map<string, string>>
  readonly lineage: string | undefined
  characters: number
  offset: number
  readAt: number
}

function emptyCopy({ start = 0, lineage }: { start?: number; lineage?: string } = {}): Copy {
  return { kinds: new Map(), lineage, characters: 0, offset: start, readAt: Date.now() }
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
