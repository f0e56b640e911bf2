import type { LogIndex, NodeId, RaftMessage } from './types.js'

export interface CompletedRead {
  readonly token: number
  readonly index: LogIndex
}

const NONE: readonly never[] = []

/**
 * Collects one group's outgoing messages and read results until the next `RaftCore.take`. A process has thousands of
 * idle groups, so each list is allocated only while it is not empty.
 */
export class Outgoing {
  #now: RaftMessage[] | undefined
  #afterPersist: RaftMessage[] | undefined
  #reads: CompletedRead[] | undefined
  #readsRejected: number[] | undefined
  #snapshotTo: NodeId[] | undefined

  get isEmpty(): boolean {
    return (
      this.#now === undefined &&
      this.#afterPersist === undefined &&
      this.#reads === undefined &&
      this.#readsRejected === undefined &&
      this.#snapshotTo === undefined
    )
  }

  /** Only for messages that do not depend on this node's durable state. */
  send(message: RaftMessage): void {
    if (this.#now === undefined) this.#now = [message]
    else this.#now.push(message)
  }

  /** Holds the message until this node's term, vote and log are durable. */
  sendAfterPersist(message: RaftMessage): void {
    if (this.#afterPersist === undefined) this.#afterPersist = [message]
    else this.#afterPersist.push(message)
  }

  respondToRead(token: number, index: LogIndex): void {
    this.#reads ??= []
    this.#reads.push({ token, index })
  }

  rejectRead(token: number): void {
    this.#readsRejected ??= []
    this.#readsRejected.push(token)
  }

  askForSnapshot(peer: NodeId): void {
    this.#snapshotTo ??= []
    this.#snapshotTo.push(peer)
  }

  dropMessages(): void {
    this.#now = undefined
    this.#afterPersist = undefined
    this.#snapshotTo = undefined
  }

  takeNow(): readonly RaftMessage[] {
    const taken = this.#now ?? NONE
    this.#now = undefined
    return taken
  }

  takeAfterPersist(): readonly RaftMessage[] {
    const taken = this.#afterPersist ?? NONE
    this.#afterPersist = undefined
    return taken
  }

  takeReads(): readonly CompletedRead[] {
    const taken = this.#reads ?? NONE
    this.#reads = undefined
    return taken
  }

  takeReadsRejected(): readonly number[] {
    const taken = this.#readsRejected ?? NONE
    this.#readsRejected = undefined
    return taken
  }

  takeSnapshotTo(): readonly NodeId[] {
    const taken = this.#snapshotTo ?? NONE
    this.#snapshotTo = undefined
    return taken
  }
}
