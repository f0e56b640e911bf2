import type { LogIndex, NodeId } from './types.js'

/**
 * Identifies a pending linearizable read: the node that requested it, and the id (token) that the node gave the
 * request.
 */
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
 * The leader's pending linearizable reads (ReadIndex, Raft thesis §6.4). For each round of reads, the leader records
 * its commit index and sends heartbeats with the round number. When a quorum echoes that number or a later one, no
 * other node was leader when the index was recorded. Reads that arrive between two rounds share the next round. Every
 * read completes or fails by the leader's next check that a quorum is reachable.
 */
export class ReadQueue {
  readonly #settle: (reader: Reader, index: LogIndex | undefined) => void
  readonly #countMax: number
  #asked: Reader[] = []
  readonly #rounds: Round[] = []
  #lastRound = 0
  #count = 0

  /**
   * @param settle is called for each read with the Raft log index that must be applied before it is served, or with
   * `undefined` if the read is rejected
   */
  constructor(countMax: number, settle: (reader: Reader, index: LogIndex | undefined) => void) {
    this.#countMax = countMax
    this.#settle = settle
  }

  /** True if linearizable reads are waiting for the leader to start a heartbeat round that confirms its leadership. */
  get hasAsked(): boolean {
    return this.#asked.length > 0
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  /**
   * Number of the latest heartbeat round for linearizable reads that a quorum has not confirmed yet, or 0. The leader
   * sends it in its heartbeats.
   */
  get openRound(): number {
    return this.#rounds.at(-1)?.number ?? 0
  }

  /** Number of the latest heartbeat round that the leader started to confirm its leadership for linearizable reads. */
  get lastRound(): number {
    return this.#lastRound
  }

  /** Queues a linearizable read on the Raft leader. Returns false if the limit of pending reads is reached. */
  ask(reader: Reader): boolean {
    if (this.#count >= this.#countMax) return false
    this.#count++
    this.#asked.push(reader)
    return true
  }

  /**
   * Assigns the commit index `index` to all queued linearizable reads, and starts the heartbeat round that confirms
   * leadership for them. Returns the round's number.
   */
  open(index: LogIndex): number {
    this.#lastRound++
    this.#rounds.push({ number: this.#lastRound, index, readers: this.#asked })
    this.#asked = []
    return this.#lastRound
  }

  /** Completes the linearizable reads of all heartbeat rounds up to `round`, which a quorum has acknowledged. */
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
