import { unreachable } from '@sluice/foundation'
import type { NodeId, RaftGroupId } from '../core/types.js'
import {
  type CancelFrame,
  type ChunkFrame,
  type OfferFrame,
  type ReceiverFrame,
  sameTransfer,
  type SenderFrame,
  SnapshotFrameKind,
  SnapshotRejection,
  type TransferId,
} from './frame.js'
import { isOf, isSameSnapshot, type Reception, type ReceptionKey } from './reception.js'
import { sameBytes } from './snapshot-content.js'

export interface ReceiverLimits {
  /** Maximum number of snapshots that are being received or restored at a time. Further senders are told to wait. */
  readonly transfersMax: number
  /**
   * Maximum received bytes per snapshot transfer that wait to be written to disk. Excess data is dropped, and the
   * sender retransmits it.
   */
  readonly bufferBytesMax: number
  /**
   * Number of ticks without a frame from the sender after which a snapshot transfer is suspended. The received data is
   * kept.
   */
  readonly silentTicksMax: number
  readonly snapshotBytesMax: number
}

const DEFAULT_RECEIVER_LIMITS: ReceiverLimits = {
  transfersMax: 8,
  bufferBytesMax: 2 * 1024 * 1024,
  silentTicksMax: 150,
  snapshotBytesMax: 1024 ** 4,
}

/** I/O for the caller, which must execute each group's actions in order, one at a time. */
export type ReceiverAction =
  | { readonly kind: 'send'; readonly peer: NodeId; readonly frame: ReceiverFrame }
  /** The caller reports `opened` or `failed`. */
  | { readonly kind: 'open'; readonly key: ReceptionKey; readonly offer: OfferFrame }
  /** The caller reports `written` or `failed`. */
  | {
      readonly kind: 'write'
      readonly key: ReceptionKey
      readonly group: RaftGroupId
      readonly offset: number
      readonly data: Uint8Array
    }
  /** The caller reports `finished` or `failed`. */
  | { readonly kind: 'finish'; readonly key: ReceptionKey; readonly group: RaftGroupId }
  /** Stops the transfer. `keep` says whether the received data is kept. */
  | { readonly kind: 'end'; readonly key: ReceptionKey; readonly group: RaftGroupId; readonly keep: boolean }

interface FinishedReception {
  readonly from: NodeId
  readonly offer: OfferFrame
}

interface WaitingOffer extends FinishedReception {
  silentTicks: number
}

/** Finished transfers are remembered, so that DONE can be resent to a sender that missed it. */
const FINISHED_MAX = 1024
/** The sender of an offer that finds the queue full must offer it again. */
const WAITING_MAX = 1024
/** A waiting offer is forgotten unless its sender repeats it within this many ticks. */
const WAITING_TICKS_MAX = 30

/**
 * The receiving side of the snapshot protocol for all groups of a process, with one transfer per group. It has no I/O
 * or clock.
 */
export class SnapshotReceiver {
  readonly #uuidOf: (group: RaftGroupId) => Uint8Array | undefined
  readonly #limits: ReceiverLimits
  readonly #receptions = new Map<RaftGroupId, Reception>()
  readonly #finished = new Map<RaftGroupId, { readonly from: NodeId; readonly transfer: TransferId }>()
  /** The offers that were rejected because of `transfersMax`, oldest first. */
  readonly #waiting = new Map<RaftGroupId, WaitingOffer>()
  #nextKey: ReceptionKey = 1
  #actions: ReceiverAction[] = []

  constructor(parts: {
    readonly uuidOf: (group: RaftGroupId) => Uint8Array | undefined
    readonly limits?: Partial<ReceiverLimits>
  }) {
    this.#uuidOf = parts.uuidOf
    this.#limits = { ...DEFAULT_RECEIVER_LIMITS, ...parts.limits }
  }

  /** The snapshots that count towards `transfersMax`. */
  get count(): number {
    return this.#receptions.size
  }

  receive(from: NodeId, frame: SenderFrame): void {
    switch (frame.kind) {
      case SnapshotFrameKind.OFFER:
        this.#offered(from, frame)
        break
      case SnapshotFrameKind.CHUNK:
        this.#chunk(from, frame)
        break
      case SnapshotFrameKind.CANCEL:
        this.#cancelled(from, frame)
        break
      default:
        unreachable(frame)
    }
  }

  /** The file already has the data before `offset`. */
  opened(key: ReceptionKey, offset: number): void {
    const reception = this.#byKey(key)
    if (reception === undefined) return
    reception.phase = 'receiving'
    reception.receivedTo = offset
    reception.writtenTo = offset
    this.#respond(reception)
    this.#finishIfWhole(reception)
  }

  /** All data before `offset` is written. */
  written(key: ReceptionKey, offset: number): void {
    const reception = this.#byKey(key)
    if (reception === undefined) return
    reception.writtenTo = offset
    this.#acknowledge(reception, offset, false)
    this.#finishIfWhole(reception)
  }

  /** The snapshot is durable. Returns `undefined` if the transfer was cancelled meanwhile. */
  finished(key: ReceptionKey): FinishedReception | undefined {
    const reception = this.#byKey(key)
    if (reception === undefined) return undefined
    reception.phase = 'delivered'
    const { from, offer } = reception
    this.#finished.delete(offer.group)
    if (this.#finished.size >= FINISHED_MAX) {
      const oldest = this.#finished.keys().next()
      if (oldest.done !== true) this.#finished.delete(oldest.value)
    }
    this.#finished.set(offer.group, { from, transfer: offer.transfer })
    this.#respond(reception)
    return { from, offer }
  }

  /** The group no longer needs the snapshot, so it can receive another. The oldest waiting offer takes its place. */
  released(key: ReceptionKey): void {
    const reception = this.#byKey(key)
    if (reception !== undefined) this.#receptions.delete(reception.offer.group)
    for (const [group, { from, offer }] of this.#waiting) {
      if (this.#receptions.size >= this.#limits.transfersMax) break
      this.#waiting.delete(group)
      // To the protocol, this is an offer that the network has duplicated and delayed.
      this.#offered(from, offer)
    }
  }

  /** A file operation failed, and the file was cleaned up. */
  failed(key: ReceptionKey, reason: SnapshotRejection): FinishedReception | undefined {
    const reception = this.#byKey(key)
    if (reception === undefined) return undefined
    const { from, offer } = reception
    this.#receptions.delete(offer.group)
    this.#reject(from, offer, reason)
    return { from, offer }
  }

  tick(): void {
    for (const reception of this.#receptions.values())
      if (reception.phase === 'receiving' && ++reception.silentTicks >= this.#limits.silentTicksMax)
        this.#end(reception, true)
    for (const [group, waiting] of this.#waiting)
      if (++waiting.silentTicks >= WAITING_TICKS_MAX) this.#waiting.delete(group)
  }

  /** A snapshot that the group has already received stays usable. */
  cancel(group: RaftGroupId): void {
    const reception = this.#receptions.get(group)
    if (reception !== undefined) this.#end(reception, true)
    this.#finished.delete(group)
    this.#waiting.delete(group)
  }

  close(): void {
    this.#waiting.clear()
    for (const reception of [...this.#receptions.values()]) this.#end(reception, true)
  }

  take(): readonly ReceiverAction[] {
    const actions = this.#actions
    this.#actions = []
    return actions
  }

  #offered(from: NodeId, offer: OfferFrame): void {
    const reception = this.#receptions.get(offer.group)
    if (reception !== undefined && isOf(reception, from, offer)) {
      reception.silentTicks = 0
      if (reception.phase !== 'opening') this.#respond(reception)
      return
    }
    const rejection = this.#rejectionOf(from, offer, reception)
    if (rejection === 'ignore') return
    if (rejection !== undefined) {
      if (rejection === SnapshotRejection.BUSY && reception === undefined) this.#queue(from, offer)
      this.#reject(from, offer, rejection)
      return
    }
    if (reception === undefined) {
      if (this.#isFinished(from, offer)) this.#send(from, { ...headOf(offer), kind: SnapshotFrameKind.DONE })
      else this.#begin(from, offer)
      return
    }
    this.#reject(reception.from, reception.offer, SnapshotRejection.SUPERSEDED)
    if (isSameSnapshot(reception.offer, offer)) {
      reception.from = from
      reception.offer = offer
      reception.silentTicks = 0
      if (reception.phase !== 'opening') this.#respond(reception)
      return
    }
    this.#end(reception, false)
    this.#begin(from, offer)
  }

  #queue(from: NodeId, offer: OfferFrame): void {
    if (this.#waiting.size < WAITING_MAX || this.#waiting.has(offer.group))
      this.#waiting.set(offer.group, { from, offer, silentTicks: 0 })
  }

  /**
   * Returns the reason to reject a newly offered snapshot, `ignore` for an outdated offer, or `undefined` to accept it.
   */
  #rejectionOf(
    from: NodeId,
    offer: OfferFrame,
    reception: Reception | undefined,
  ): SnapshotRejection | 'ignore' | undefined {
    const uuid = this.#uuidOf(offer.group)
    if (uuid === undefined) return SnapshotRejection.UNKNOWN_GROUP
    if (!sameBytes(uuid, offer.uuid)) return SnapshotRejection.FOREIGN_GROUP
    if (offer.content.sizeBytes > this.#limits.snapshotBytesMax) return SnapshotRejection.TOO_LARGE
    if (reception === undefined) {
      const isFull = this.#receptions.size >= this.#limits.transfersMax
      return isFull && !this.#isFinished(from, offer) ? SnapshotRejection.BUSY : undefined
    }
    const present = reception.offer
    if (offer.term < present.term) return SnapshotRejection.STALE_TERM
    // Ignore a delayed offer for a transfer that its sender has since replaced.
    const isOfSender = from === reception.from && offer.transfer.epoch === present.transfer.epoch
    if (isOfSender && offer.transfer.sequence < present.transfer.sequence) return 'ignore'
    if (reception.phase === 'finishing' || reception.phase === 'delivered') return SnapshotRejection.BUSY
    return undefined
  }

  #chunk(from: NodeId, frame: ChunkFrame): void {
    const reception = this.#receptions.get(frame.group)
    if (reception === undefined || !isOf(reception, from, frame)) {
      if (this.#isFinished(from, frame)) this.#send(from, { ...headOf(frame), kind: SnapshotFrameKind.DONE })
      else this.#reject(from, frame, SnapshotRejection.UNKNOWN_TRANSFER)
      return
    }
    reception.silentTicks = 0
    if (reception.phase === 'opening') return
    if (reception.phase !== 'receiving') {
      this.#respond(reception)
      return
    }
    const { receivedTo, offer } = reception
    const end = frame.offset + frame.data.length
    if (end > offer.content.sizeBytes) {
      this.#reject(from, offer, SnapshotRejection.DAMAGED)
      this.#end(reception, false)
    } else if (end <= receivedTo) this.#acknowledge(reception, reception.writtenTo, false)
    else if (frame.offset > receivedTo) this.#acknowledge(reception, receivedTo, true)
    else this.#keep(reception, frame.data.subarray(receivedTo - frame.offset))
  }

  #keep(reception: Reception, data: Uint8Array): void {
    const offset = reception.receivedTo
    // Dropped data is retransmitted when the next chunk reveals the gap, or after the sender's timeout.
    if (offset - reception.writtenTo + data.length > this.#limits.bufferBytesMax) return
    reception.receivedTo += data.length
    const { key, offer } = reception
    this.#actions.push({ kind: 'write', key, group: offer.group, offset, data })
  }

  #cancelled(from: NodeId, frame: CancelFrame): void {
    const waiting = this.#waiting.get(frame.group)
    if (waiting?.from === from && sameTransfer(waiting.offer.transfer, frame.transfer))
      this.#waiting.delete(frame.group)
    const reception = this.#receptions.get(frame.group)
    if (reception === undefined || !isOf(reception, from, frame)) return
    // Keep the received data, because another sender may offer the same content.
    if (reception.phase === 'opening' || reception.phase === 'receiving') this.#end(reception, true)
  }

  #begin(from: NodeId, offer: OfferFrame): void {
    const key = this.#nextKey++
    const counts = { receivedTo: 0, writtenTo: 0, silentTicks: 0 }
    this.#receptions.set(offer.group, { key, from, offer, phase: 'opening', ...counts })
    this.#finished.delete(offer.group)
    this.#waiting.delete(offer.group)
    this.#actions.push({ kind: 'open', key, offer })
  }

  #end(reception: Reception, keep: boolean): void {
    const { key, offer, phase } = reception
    this.#receptions.delete(offer.group)
    if (phase !== 'delivered') this.#actions.push({ kind: 'end', key, group: offer.group, keep })
  }

  #finishIfWhole(reception: Reception): void {
    const { key, offer, writtenTo } = reception
    if (writtenTo !== offer.content.sizeBytes) return
    reception.phase = 'finishing'
    this.#actions.push({ kind: 'finish', key, group: offer.group })
  }

  #respond(reception: Reception): void {
    const { offer, writtenTo, phase, from } = reception
    switch (phase) {
      case 'opening':
      case 'receiving':
        this.#send(from, { ...headOf(offer), kind: SnapshotFrameKind.ACCEPT, offset: writtenTo })
        break
      case 'finishing':
        this.#acknowledge(reception, writtenTo, false)
        break
      case 'delivered':
        this.#send(from, { ...headOf(offer), kind: SnapshotFrameKind.DONE })
        break
      default:
        unreachable(phase)
    }
  }

  #acknowledge({ from, offer }: Reception, offset: number, isGap: boolean): void {
    this.#send(from, { ...headOf(offer), kind: SnapshotFrameKind.ACK, offset, isGap })
  }

  #reject(peer: NodeId, frame: SenderFrame, reason: SnapshotRejection): void {
    this.#send(peer, { ...headOf(frame), kind: SnapshotFrameKind.REJECT, reason })
  }

  #send(peer: NodeId, frame: ReceiverFrame): void {
    this.#actions.push({ kind: 'send', peer, frame })
  }

  #isFinished(from: NodeId, { group, transfer }: SenderFrame): boolean {
    const finished = this.#finished.get(group)
    return finished !== undefined && finished.from === from && sameTransfer(finished.transfer, transfer)
  }

  #byKey(key: ReceptionKey): Reception | undefined {
    for (const reception of this.#receptions.values()) if (reception.key === key) return reception
    return undefined
  }
}

function headOf(frame: SenderFrame): Pick<ReceiverFrame, 'group' | 'transfer'> {
  return { group: frame.group, transfer: frame.transfer }
}
