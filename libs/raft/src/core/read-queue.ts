import type { LogIndex, NodeId } from './types.js'

/** Identifies a pending read: the node that requested it, and that node's token. */
export interface Reader {
  readonly from: NodeId
  readonly token: number
}

interface Round {
  readonly number: number
  readonly index: LogIndex
  readonly readers: readonly Reader[]
}

/**
 * The leader's pending reads (ReadIndex, Raft thesis §6.4). Reads that arrive between two rounds share the next round.
 * The leader records its commit index and sends heartbeats with the round number. When a quorum echoes that number or a
 * later one, no other node was leader when the index was recorded. Every read completes or fails by the next quorum
 * check.
 */
export class ReadQueue {
  readonly #settle: (reader: Reader, index: LogIndex | undefined) => void
  readonly #countMax: number
  #asked: Reader[] = []
  readonly #rounds: Round[] = []
  #lastRound = 0
  #count = 0

  /** @param settle receives the read index, or `undefined` if the read is rejected */
  constructor(countMax: number, settle: (reader: Reader, index: LogIndex | undefined) => void) {
    this.#countMax = countMax
    this.#settle = settle
  }

  /** True if reads are waiting for a round to start. */
  get hasAsked(): boolean {
    return this.#asked.length > 0
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  /** The round number to send in heartbeats: the latest unconfirmed round, or 0. */
  get openRound(): number {
    return this.#rounds.at(-1)?.number ?? 0
  }

  /** Number of the latest round that was started. */
  get lastRound(): number {
    return this.#lastRound
  }

  /** Queues a read. Returns false if the limit of pending reads is reached. */
  ask(reader: Reader): boolean {
    if (this.#count >= this.#countMax) return false
    this.#count++
    this.#asked.push(reader)
    return true
  }

  /** Starts a round for all queued reads at this commit index, and returns its number. */
  open(index: LogIndex): number {
    this.#lastRound++
    this.#rounds.push({ number: this.#lastRound, index, readers: this.#asked })
    this.#asked = []
    return this.#lastRound
  }

  /** Completes the reads of all rounds up to `round`, which a quorum has echoed. */
  confirm(round: number): void {
    while (this.#rounds.length > 0 && this.#rounds[0]!.number <= round) {
      const { index, readers } = this.#rounds.shift()!
      this.#count -= readers.length
      for (const reader of readers) this.#settle(reader, index)
    }
  }

  rejectAll(): void {
    const readers = [...this.#rounds.flatMap((round) => round.readers), ...this.#asked]
    this.#rounds.length = 0
    this.#asked = []
    this.#count = 0
    for (const reader of readers) this.#settle(reader, undefined)
  }
}
