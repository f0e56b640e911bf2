import type { RaftMessage } from '../core/types.js'

/** A Raft group's side of the queue. */
export interface AppendSource {
  /** Attaches the entries to an append that has waited, and sends it unless it is outdated. */
  sendQueued(message: RaftMessage): void
}

export interface QueuedAppend {
  readonly message: RaftMessage
  readonly sizeBytes: number
}

/** The groups whose next appends have about the same size, in round-robin order. */
interface SizeClass {
  readonly sources: Set<AppendSource>
  servedBytes: number
}

/** Each class has appends of up to four times the size of the previous one's. */
const SMALLEST_CLASS_BYTES = 1024
const CLASS_COUNT = 7

/**
 * The appends that wait for room on the link to one peer, without their entries. Each group's appends stay in order, and
 * the core limits their number. Groups take turns within a size class, and the classes share the bytes equally, so a
 * small append does not wait for a round of large ones, and cannot starve them.
 */
export class AppendQueue {
  /** The bytes of appends that have left the queue, and whose entries are being read from disk. */
  readingBytes = 0
  readonly #appends = new Map<AppendSource, QueuedAppend[]>()
  readonly #classes = Array.from({ length: CLASS_COUNT }, (): SizeClass => ({
    sources: new Set(),
    servedBytes: 0,
  }))
  /** The `servedBytes` of the last class before it was served. An idle class resumes from here. */
  #servedBytes = 0

  get isEmpty(): boolean {
    return this.#appends.size === 0
  }

  /** Replaces the group's appends that this one repeats, such as an earlier probe. The group keeps its turn. */
  push(source: AppendSource, append: QueuedAppend): void {
    const appends = this.#appends.getOrInsertComputed(source, () => [])
    const before = appends[0] && this.#classOf(appends[0])
    const { term, index } = append.message
    appends.length =
      appends.findLastIndex(({ message }) => message.term === term && message.index < index) + 1
    appends.push(append)
    if (before === this.#classOf(appends[0]!)) return
    before?.sources.delete(source)
    this.#enter(source, appends[0]!)
  }

  /** The queue must not be empty. */
  sendNext(): void {
    const next = this.#classes
      .filter(({ sources }) => sources.size > 0)
      .reduce((least, one) => (one.servedBytes < least.servedBytes ? one : least))
    const source = next.sources.values().next().value!
    const appends = this.#appends.get(source)!
    const { message, sizeBytes } = appends.shift()!
    this.#servedBytes = next.servedBytes
    next.servedBytes += sizeBytes
    next.sources.delete(source)
    if (appends.length === 0) this.#appends.delete(source)
    else this.#enter(source, appends[0]!)
    source.sendQueued(message)
  }

  clear(): void {
    this.#appends.clear()
    for (const { sources } of this.#classes) sources.clear()
  }

  #enter(source: AppendSource, next: QueuedAppend): void {
    const sizeClass = this.#classOf(next)
    sizeClass.servedBytes = Math.max(sizeClass.servedBytes, this.#servedBytes)
    sizeClass.sources.add(source)
  }

  #classOf({ sizeBytes }: QueuedAppend): SizeClass {
    const index = Math.ceil(Math.log2(sizeBytes / SMALLEST_CLASS_BYTES) / 2)
    return this.#classes[Math.min(Math.max(index, 0), CLASS_COUNT - 1)]!
  }
}
