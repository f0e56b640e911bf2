import { toError } from '@sluice/foundation'
import type { PeerProgress } from '../core/progress.js'
import {
  type Entry,
  EntryKind,
  type LogIndex,
  MessageKind,
  type NodeId,
  type RaftGroupId,
  type RaftMessage,
  type Term,
} from '../core/types.js'
import type { GroupStorage } from '../storage/log-store.js'
import type { AppendSource } from './append-queue.js'
import { appendSizeBytes } from './codec.js'
import type { Outbox } from './outbox.js'

const NO_ENTRIES: readonly Entry[] = []

export interface AppendSenderOwner {
  readonly id: RaftGroupId
  readonly incarnation: number
  readonly log: GroupStorage
  readonly configurationBytes: Uint8Array
  readonly leadingTerm: Term | undefined
  progress(peer: NodeId): PeerProgress | undefined
  /** Called when a disk read has ended, so that the host schedules a flush. */
  sentLater(): void
  failed(error: Error): void
}

/** Queues a group's outgoing messages, and attaches the log entries to each append. */
export class AppendSender implements AppendSource {
  readonly #owner: AppendSenderOwner
  readonly #outbox: Outbox
  /** The disk read that each peer's appends are waiting for. */
  #reading: Map<NodeId, Promise<void>> | undefined
  /** The last index of the latest append that has passed each peer's busy link. */
  #passedTo: Map<NodeId, LogIndex> | undefined

  constructor(owner: AppendSenderOwner, outbox: Outbox) {
    this.#owner = owner
    this.#outbox = outbox
  }

  send(message: RaftMessage): void {
    const { kind, to } = message
    if (kind === MessageKind.RECOVERY_RESPONSE)
      this.#add({ ...message, count: 1 }, [this.#configurationEntry(message)])
    else if (kind !== MessageKind.APPEND) this.#add(message, NO_ENTRIES)
    else {
      const link = this.#outbox.stateOf(to)
      if (link !== 'free' && (!this.#mayStillSend(message) || this.#passes(message))) return
      if (link !== 'full') this.#sendAppend(message)
      else this.#outbox.queueOf(to).push(this, { message, sizeBytes: this.#sizeOf(message) })
    }
  }

  sendQueued(message: RaftMessage): void {
    if (!this.#mayStillSend(message)) return
    // Heartbeats overtake a slow probe, so the leader may have repeated one that has been acknowledged since.
    const match = this.#owner.progress(message.to)?.match ?? 0
    if (message.count === 0 || match < message.index + message.count) this.#sendAppend(message)
  }

  /**
   * Sends an append ahead of a busy link, unless it could overtake the group's earlier entries, or be overtaken by its
   * later ones. The follower would reject it, and the leader would resend all that is in flight.
   */
  #passes(message: RaftMessage): boolean {
    const { to, index, count } = message
    const { id: group, incarnation, log } = this.#owner
    const isNext = index === this.#owner.progress(to)?.match || index === this.#passedTo?.get(to)
    if (!isNext || index + count < log.lastIndex) return false
    const entries = count === 0 ? NO_ENTRIES : log.slice(index + 1, index + count)
    if (entries === undefined || !this.#outbox.pass({ group, incarnation, message, entries })) return false
    this.#passedTo ??= new Map()
    this.#passedTo.set(to, index + count)
    return true
  }

  #sendAppend(message: RaftMessage): void {
    const { to, index, count } = message
    const earlier = this.#reading?.get(to)
    if (earlier === undefined) {
      const entries = count === 0 ? NO_ENTRIES : this.#owner.log.slice(index + 1, index + count)
      if (entries !== undefined) {
        this.#add(message, entries)
        return
      }
    }
    if (!this.#mayStillSend(message)) return
    const queue = this.#outbox.queueOf(to)
    const sizeBytes = this.#sizeOf(message)
    queue.readingBytes += sizeBytes
    // Send in order, because the follower would reject an append that overtook the previous one.
    const waiting = (this.#reading ??= new Map<NodeId, Promise<void>>())
    const reading = (earlier ?? Promise.resolve()).then(() => this.#sendFromDisk(message))
    waiting.set(to, reading)
    void reading.then(() => {
      if (waiting.get(to) === reading) waiting.delete(to)
      queue.readingBytes -= sizeBytes
      this.#owner.sentLater()
    })
  }

  #sizeOf(message: RaftMessage): number {
    let dataBytes = 0
    for (let i = 1; i <= message.count; i++) dataBytes += this.#owner.log.sizeBytes(message.index + i)
    return appendSizeBytes(message, dataBytes)
  }

  #configurationEntry({ index, term }: RaftMessage): Entry {
    return { index: index + 1, term, kind: EntryKind.CONFIGURATION, data: this.#owner.configurationBytes }
  }

  /** Drops the message if this node stops leading in its term during the read. */
  async #sendFromDisk(message: RaftMessage): Promise<void> {
    try {
      const { index, count } = message
      if (!this.#mayStillSend(message)) return
      const entries =
        count === 0
          ? NO_ENTRIES
          : await this.#owner.log.read(index + 1, index + count, Number.MAX_SAFE_INTEGER)
      if (this.#mayStillSend(message) && entries.length === count) this.#add(message, entries)
    } catch (error) {
      if (this.#mayStillSend(message)) this.#owner.failed(toError(error))
    }
  }

  #mayStillSend(message: RaftMessage): boolean {
    return this.#owner.leadingTerm === message.term && this.#owner.log.compactedIndex <= message.index
  }

  #add(message: RaftMessage, entries: readonly Entry[]): void {
    const { id: group, incarnation } = this.#owner
    this.#outbox.add({ group, incarnation, message, entries })
  }
}
