import { type Random, toError, TokenBucket, unreachable } from '@sluice/foundation'
import type { NodeId, RaftGroupId, SnapshotMeta, Term } from '../core/types.js'
import type { SnapshotCarrier, SnapshotSource, SnapshotTransfer } from '../host/state-machine.js'
import { CONTENT_ID_BYTES } from './format.js'
import {
  CHUNK_FRAME_BYTES_MAX,
  decodeSnapshotFrame,
  encodeSnapshotFrame,
  type ReceiverFrame,
  type SnapshotFrame,
  SnapshotFrameKind,
  type SnapshotRejection,
} from './frame.js'
import { Gate } from './gate.js'
import { IncomingFiles } from './incoming-files.js'
import { type Outgoing, OutgoingTransfers } from './outgoing-transfers.js'
import type { ReceptionKey } from './reception.js'
import { type ContentSource, contentOf, sameBytes, type SnapshotContent } from './snapshot-content.js'
import { type ReceiverLimits, SnapshotReceiver } from './snapshot-receiver.js'
import { type SenderLimits, SnapshotSender } from './snapshot-sender.js'
import type { SnapshotStore } from './snapshot-store.js'
import { SnapshotTransferError } from './transfer-error.js'

export interface ExchangeLimits {
  /** Bytes that all snapshot transfers together may send per tick. Default 8 MiB. */
  readonly bytesPerTick: number
  /** Maximum number of concurrent outgoing snapshot transfers. Further ones are rejected. Default 1024. */
  readonly transfersMax: number
  /** Maximum number of concurrent disk reads for outgoing snapshot transfers. Default 4. */
  readonly readsMax: number
  readonly sender: Partial<SenderLimits>
  readonly receiver: Partial<ReceiverLimits>
}

export interface SnapshotExchangeOptions {
  /** The store for received snapshots. */
  readonly store: SnapshotStore
  readonly random: Random
  readonly limits?: Partial<ExchangeLimits>
  /** Sends a frame at low priority. Returns false if it was dropped immediately. */
  readonly send: (peer: NodeId, frame: Uint8Array) => boolean
  /** Returns the UUID of a group that is open on this node. Snapshots with a different group UUID are rejected. */
  readonly uuidOf: (group: RaftGroupId) => Uint8Array | undefined
  /**
   * Called when a snapshot from a peer is complete and durable in the store. The group receives no other snapshot until
   * `source` is closed. The same snapshot may be passed to this callback more than once. If the store already had a
   * newer snapshot than the one that the peer offered, the newer one is passed instead.
   */
  readonly onReceived: (
    group: RaftGroupId,
    from: NodeId,
    term: Term,
    meta: SnapshotMeta,
    source: SnapshotSource,
  ) => void
  /** Called when the peer has durably stored the whole snapshot. */
  readonly onSent: (group: RaftGroupId, peer: NodeId) => void
  /**
   * Called when sending a snapshot to a peer fails. If the local snapshot is corrupt, the error's cause has the
   * details.
   */
  readonly onFailed: (group: RaftGroupId, peer: NodeId, error: SnapshotTransferError) => void
  /** Called when receiving a snapshot fails. The sender is notified too. */
  readonly onReceiveFailed?: (group: RaftGroupId, from: NodeId, error: Error) => void
  /** Called on a bug in the snapshot transfer code or in one of its callbacks. The process must exit. */
  readonly onFatal: (error: Error) => void
}

/**
 * Sends and receives the snapshots of all groups of a process. `SnapshotSender` and `SnapshotReceiver` implement the
 * protocol, and this class performs their file and network I/O.
 */
export class SnapshotExchange implements SnapshotCarrier {
  readonly #options: SnapshotExchangeOptions
  /** Limits the combined send rate of all transfers. */
  readonly #budget: TokenBucket
  readonly #bytesPerTick: number
  readonly #transfersMax: number
  readonly #reads: Gate
  readonly #reading = new Set<Promise<void>>()
  readonly #outgoing = new OutgoingTransfers()
  readonly #receiver: SnapshotReceiver
  readonly #files: IncomingFiles
  readonly #epoch: number
  #sequence = 0
  #isClosed = false

  constructor(options: SnapshotExchangeOptions) {
    const {
      bytesPerTick = 8 * 1024 * 1024,
      transfersMax = 1024,
      readsMax = 4,
      receiver,
    } = options.limits ?? {}
    const { store, random, uuidOf } = options
    this.#options = options
    this.#budget = new TokenBucket(Math.max(bytesPerTick, CHUNK_FRAME_BYTES_MAX))
    this.#bytesPerTick = bytesPerTick
    this.#transfersMax = transfersMax
    this.#reads = new Gate({ roomMax: readsMax, waitingMax: transfersMax })
    this.#receiver = new SnapshotReceiver({
      uuidOf,
      limits: { snapshotBytesMax: store.snapshotBytesMax, ...receiver },
    })
    this.#epoch = random.below(0x1_0000_0000)
    this.#files = new IncomingFiles(store, {
      opened: (key, offset) => this.#report(() => this.#receiver.opened(key, offset)),
      written: (key, offset) => this.#report(() => this.#receiver.written(key, offset)),
      finished: (key, source) => this.#report(() => this.#finished(key, source)),
      failed: (key, reason, error) => this.#report(() => this.#failed(key, reason, error)),
      broken: (error) => options.onFatal(error),
    })
  }

  /**
   * Sends the snapshot `source` to a peer, and closes `source` afterwards. If the group is already sending that peer
   * this snapshot or a newer one, that transfer continues instead. The transfer of an older snapshot is replaced.
   */
  offer({ group: id, uuid, peer, term }: SnapshotTransfer, source: SnapshotSource): void {
    const group = id as RaftGroupId
    const present = this.#outgoing.get(group, peer)
    if (present !== undefined && !this.#isClosed) {
      const { sender } = present
      const isStale = term < sender.term
      if (sameBytes(sender.uuid, uuid) && (isStale || source.meta.index <= sender.meta.index)) {
        sender.advanceTerm(term)
        discard(source)
        return
      }
      this.#drop(present)
    }
    if (this.#isClosed || this.#outgoing.count >= this.#transfersMax) {
      discard(source)
      if (!this.#isClosed) this.#options.onFailed(group, peer, new SnapshotTransferError('overloaded'))
      return
    }
    const sender = new SnapshotSender({
      group,
      uuid,
      term,
      meta: source.meta,
      content: contentOf(source) ?? { id: this.#newContentId(), sizeBytes: source.sizeBytes, crc: undefined },
      transfer: { epoch: this.#epoch, sequence: ++this.#sequence },
      budget: this.#budget,
      ...(this.#options.limits?.sender === undefined ? {} : { limits: this.#options.limits.sender }),
    })
    const outgoing = { peer, sender, source }
    this.#outgoing.add(outgoing)
    this.#advance(outgoing)
  }

  /**
   * Processes a snapshot protocol frame from a peer.
   * @throws RaftDecodeError if the frame is invalid, in which case it has no effect
   */
  receive(from: NodeId, bytes: Uint8Array): void {
    const frame = decodeSnapshotFrame(bytes)
    if (this.#isClosed) return
    switch (frame.kind) {
      case SnapshotFrameKind.OFFER:
      case SnapshotFrameKind.CHUNK:
      case SnapshotFrameKind.CANCEL:
        this.#receiver.receive(from, frame)
        this.#carryOut()
        break
      case SnapshotFrameKind.ACCEPT:
      case SnapshotFrameKind.ACK:
      case SnapshotFrameKind.REJECT:
      case SnapshotFrameKind.DONE:
        this.#responded(from, frame)
        break
      default:
        unreachable(frame)
    }
  }

  tick(): void {
    if (this.#isClosed) return
    this.#budget.add(this.#bytesPerTick)
    this.#receiver.tick()
    this.#carryOut()
    for (const outgoing of this.#outgoing.all()) {
      outgoing.sender.tick()
      this.#advance(outgoing)
    }
  }

  /**
   * Treats the snapshot frames in flight to a disconnected peer as lost. When the peer responds again, each transfer
   * resumes after the last byte that the peer has.
   */
  peerDown(peer: NodeId): void {
    for (const outgoing of this.#outgoing.all()) if (outgoing.peer === peer) outgoing.sender.linkLost()
  }

  /** Cancels the snapshot transfers of a group that was closed on this node, without reporting them as sent or failed. */
  cancel(group: number): void {
    for (const outgoing of this.#outgoing.of(group as RaftGroupId)) this.#drop(outgoing)
    this.#receiver.cancel(group as RaftGroupId)
    this.#carryOut()
  }

  /**
   * Cancels a group's outgoing snapshot transfers whose term is lower than `term`. They are reported neither as sent
   * nor as failed.
   */
  termChanged(group: RaftGroupId, term: Term): void {
    for (const outgoing of this.#outgoing.of(group)) if (outgoing.sender.term < term) this.#drop(outgoing)
  }

  /** Stops all snapshot transfers. Partially received data is kept for the next start. Idempotent. */
  async close(): Promise<void> {
    for (const outgoing of this.#outgoing.all()) this.#drop(outgoing)
    this.#receiver.close()
    this.#carryOut()
    this.#isClosed = true
    await this.#files.idle()
    await Promise.all(this.#reading)
  }

  #responded(from: NodeId, frame: ReceiverFrame): void {
    const outgoing = this.#outgoing.get(frame.group, from)
    if (outgoing === undefined) {
      // Cancel the unknown transfer, so that the receiver frees its slot.
      if (frame.kind === SnapshotFrameKind.ACCEPT || frame.kind === SnapshotFrameKind.ACK) {
        const { group, transfer } = frame
        this.#send(from, { kind: SnapshotFrameKind.CANCEL, group, transfer })
      }
      return
    }
    outgoing.sender.receive(frame)
    this.#advance(outgoing)
  }

  /** Sends a transfer's frames, starts its next read, and reports its outcome. */
  #advance(outgoing: Outgoing): void {
    const { sender, peer } = outgoing
    for (;;) {
      const { frames, read, outcome } = sender.take()
      for (const frame of frames) if (!this.#send(peer, frame)) sender.unsent(frame)
      if (outcome !== undefined) {
        this.#end(outgoing)
        if (outcome.kind === 'sent') this.#options.onSent(sender.group, peer)
        else this.#options.onFailed(sender.group, peer, outcome.error)
      }
      if (read !== undefined) this.#read(outgoing, read)
      if (frames.length === 0) return
    }
  }

  #read(outgoing: Outgoing, { offset, lengthBytes }: { offset: number; lengthBytes: number }): void {
    const { sender, source } = outgoing
    const reading = this.#reads
      .run(() => source.read(offset, lengthBytes))
      .then(
        (bytes) => sender.loaded(bytes),
        (error: unknown) => sender.unreadable(toError(error)),
      )
      .then(() => this.#advance(outgoing))
      .catch((error: unknown) => this.#options.onFatal(toError(error)))
    this.#reading.add(reading)
    void reading.then(() => this.#reading.delete(reading))
  }

  #drop(outgoing: Outgoing): void {
    outgoing.sender.cancel()
    this.#advance(outgoing)
    this.#end(outgoing)
  }

  #end(outgoing: Outgoing): void {
    this.#outgoing.remove(outgoing)
    discard(outgoing.source)
  }

  #report(happened: () => void): void {
    happened()
    this.#carryOut()
  }

  #carryOut(): void {
    for (const action of this.#receiver.take())
      if (action.kind === 'send') this.#send(action.peer, action.frame)
      else this.#files.carryOut(action)
  }

  #finished(key: ReceptionKey, source: ContentSource): void {
    const finished = this.#receiver.finished(key)
    if (finished === undefined || this.#isClosed) {
      discard(source)
      return
    }
    const { from, offer } = finished
    const delivered = new DeliveredSource(source, () => this.#report(() => this.#receiver.released(key)))
    this.#options.onReceived(offer.group, from, offer.term, source.meta, delivered)
  }

  #failed(key: ReceptionKey, reason: SnapshotRejection, error: Error): void {
    const failed = this.#receiver.failed(key, reason)
    if (failed !== undefined) this.#options.onReceiveFailed?.(failed.offer.group, failed.from, error)
  }

  #send(peer: NodeId, frame: SnapshotFrame): boolean {
    return this.#options.send(peer, encodeSnapshotFrame(frame))
  }

  #newContentId(): Uint8Array {
    return Uint8Array.from({ length: CONTENT_ID_BYTES }, () => this.#options.random.below(256))
  }
}

/** Closing only frees resources, so errors are ignored. */
function discard(source: SnapshotSource): void {
  source.close().catch(() => undefined)
}

/** Reports when its reader closes it. */
class DeliveredSource implements ContentSource {
  readonly #source: ContentSource
  readonly #closed: () => void

  constructor(source: ContentSource, closed: () => void) {
    this.#source = source
    this.#closed = closed
  }

  get meta(): SnapshotMeta {
    return this.#source.meta
  }

  get content(): SnapshotContent {
    return this.#source.content
  }

  get sizeBytes(): number {
    return this.#source.sizeBytes
  }

  read(offset: number, lengthMax: number): Promise<Uint8Array> {
    return this.#source.read(offset, lengthMax)
  }

  async close(): Promise<void> {
    await this.#source.close()
    this.#closed()
  }
}
