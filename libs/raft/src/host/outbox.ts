import { MessageKind, type NodeId } from '../core/types.js'
import { AppendQueue } from './append-queue.js'
import { encodeFrameParts, messageSizeBytes, type RoutedMessage } from './codec.js'

/** Limits how much a peer has to buffer. */
const FRAME_BYTES_MAX = 4 * 1024 * 1024
/** The appends of one turn to one peer. The last one may exceed it. */
const TURN_BYTES_MAX = 8 * 1024 * 1024
/** Small appends may pass a busy link as urgent frames, but only so many that they cannot delay heartbeats. */
const PASSING = { appendBytesMax: 4 * 1024, bytesPerBeatMax: 32 * 1024 } as const
/** Smaller entries are cheaper to copy than to send as separate parts. */
const SHARED_BYTES_MIN = 16 * 1024

/** Send priority of a frame. `urgent` is for Raft heartbeats and elections, and `bulk` frames wait for all others. */
export type FramePriority = 'urgent' | 'normal' | 'bulk'

/** The flow control of a peer's `normal` frames. */
export interface TransportWindow {
  /** Appends wait while it is not positive. Call `RaftHost.windowOpened` when it has grown. */
  readonly roomBytes: number
  /** True if a `normal` frame would wait behind others. Small appends, and all responses to appends, are then `urgent`. */
  readonly isBusy: boolean
}

/** Sends frames (encoded batches of Raft messages) to peers. A transport may lose frames, but must not corrupt them. */
export interface RaftTransport {
  /**
   * Sends a frame to a peer without blocking. Returns false if the frame was dropped immediately, because there is no
   * connection or the connection's queue is full.
   */
  send(peer: NodeId, frame: Uint8Array, priority: FramePriority): boolean
  /** Like `send`, for a frame in consecutive parts. With this method, large log entries are not copied into their frames. */
  sendParts?(peer: NodeId, parts: readonly Uint8Array[], priority: FramePriority): boolean
  /** With a window, the groups share a slow link fairly, instead of queueing in the transport. */
  windowOf?(peer: NodeId): TransportWindow | undefined
  /**
   * Called once all groups have produced their messages for this event loop iteration. A transport that batches frames
   * should send them now.
   */
  flush?(): void
}

/** Returns the message that must begin a frame, if any. */
type StampFor = (peer: NodeId, priority: FramePriority) => RoutedMessage | undefined

interface Waiting {
  readonly peer: NodeId
  readonly urgent: RoutedMessage[]
  readonly normal: RoutedMessage[]
  normalBytes: number
  /** The transport's window, as it was when the first message arrived. */
  readonly roomBytes: number
  readonly isBusy: boolean
}

/**
 * Batches the outgoing messages of all groups during one event loop iteration, usually into one frame per peer and
 * priority.
 */
export class Outbox {
  readonly #transport: RaftTransport
  readonly #stampFor: StampFor | undefined
  #epoch: number
  #isMuted = false
  /** The peers that have messages waiting. */
  #waiting: Waiting[] = []
  /** Only for the peers whose appends wait for room, or for the disk. */
  readonly #queues = new Map<NodeId, AppendQueue>()
  /** The bytes of appends that have passed each peer's busy link since its last `beat`. */
  readonly #passedBytes = new Map<NodeId, number>()
  /** The peers that were sent a frame since their last `beat` that no payload can have delayed. */
  readonly #spokenTo = new Set<NodeId>()
  /** Up-to-date followers get identical frames, so the last encoding can often be reused. */
  #last: { readonly messages: readonly RoutedMessage[]; readonly parts: readonly Uint8Array[] } | undefined

  /** @param epoch this process's restart counter, which every outgoing frame carries */
  constructor(transport: RaftTransport, epoch: number, stampFor?: StampFor) {
    this.#transport = transport
    this.#epoch = epoch
    this.#stampFor = stampFor
  }

  get epoch(): number {
    return this.#epoch
  }

  get isMuted(): boolean {
    return this.#isMuted
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  /** True if `flush` would send an append that has waited for room. */
  get mayDequeue(): boolean {
    for (const [peer, queue] of this.#queues)
      if (!queue.isEmpty && this.#roomBytes(peer) > queue.readingBytes) return true
    return false
  }

  /** Drops the waiting messages, and all others until `resume`. */
  mute(): void {
    this.#isMuted = true
    this.#waiting = []
  }

  resume(epoch: number): void {
    this.#isMuted = false
    this.#epoch = epoch
  }

  /** While a peer's link is `full`, its appends belong in `queueOf(peer)`. */
  stateOf(peer: NodeId): 'free' | 'busy' | 'full' {
    const { roomBytes, normalBytes, isBusy } = this.#waitingFor(peer)
    const queue = this.#queues.get(peer)
    if (queue?.isEmpty === false || normalBytes + (queue?.readingBytes ?? 0) >= roomBytes) return 'full'
    return isBusy ? 'busy' : 'free'
  }

  /** Adds an append as urgent, if it is small and the link is busy. Returns true if it did. */
  pass(routed: RoutedMessage): boolean {
    const { to } = routed.message
    const { urgent, isBusy } = this.#waitingFor(to)
    const sizeBytes = messageSizeBytes(routed)
    const passedBytes = (this.#passedBytes.get(to) ?? 0) + sizeBytes
    const fits = sizeBytes <= PASSING.appendBytesMax && passedBytes <= PASSING.bytesPerBeatMax
    if (this.#isMuted || !isBusy || !fits) return false
    this.#passedBytes.set(to, passedBytes)
    urgent.push(routed)
    return true
  }

  queueOf(peer: NodeId): AppendQueue {
    return this.#queues.getOrInsertComputed(peer, () => new AppendQueue())
  }

  /** Drops the appends that wait for room. */
  peerDown(peer: NodeId): void {
    this.#queues.get(peer)?.clear()
  }

  add(routed: RoutedMessage): void {
    if (this.#isMuted) return
    const { to, kind, commit } = routed.message
    const waiting = this.#waitingFor(to)
    const isNormal =
      kind === MessageKind.APPEND ||
      (kind === MessageKind.APPEND_RESPONSE && !waiting.isBusy) ||
      // A recovering node ignores the appends that overtake its rejoin index.
      (kind === MessageKind.RECOVERY_RESPONSE && commit > 0)
    if (isNormal) {
      waiting.normal.push(routed)
      waiting.normalBytes += messageSizeBytes(routed)
    } else waiting.urgent.push(routed)
  }

  /** Returns true if appends exceeded the limit of one turn, and remain for the next flush. */
  flush(): boolean {
    if (this.#queues.size > 0) this.#dequeue()
    const waiting = this.#waiting
    if (waiting.length === 0) return false
    this.#waiting = []
    for (const { peer, urgent, normal, normalBytes, isBusy } of waiting) {
      if (urgent.length > 0 || (normalBytes > 0 && normalBytes <= PASSING.appendBytesMax && !isBusy))
        this.#spokenTo.add(peer)
      if (urgent.length > 0) this.#sendAll(peer, urgent, 'urgent')
      if (normalBytes > FRAME_BYTES_MAX) this.#sendAll(peer, normal, 'normal')
      else if (normalBytes > 0) this.#send(peer, normal, 'normal')
    }
    this.#last = undefined
    return this.#queues.size > 0 && this.mayDequeue
  }

  /**
   * Sends an empty frame as a process-level heartbeat, unless a frame since the last call has served as one.
   * @param isRequired sends it in any case, because the next call would be too late
   */
  beat(peer: NodeId, isRequired = false): void {
    this.#passedBytes.delete(peer)
    if (!this.#spokenTo.delete(peer) || isRequired) this.#send(peer, [], 'urgent')
    this.#last = undefined
  }

  #waitingFor(peer: NodeId): Waiting {
    for (const waiting of this.#waiting) if (waiting.peer === peer) return waiting
    const window = this.#transport.windowOf?.(peer)
    const roomBytes = Math.min(window?.roomBytes ?? Infinity, TURN_BYTES_MAX)
    const waiting = {
      peer,
      urgent: [],
      normal: [],
      normalBytes: 0,
      roomBytes,
      isBusy: window?.isBusy === true,
    }
    this.#waiting.push(waiting)
    return waiting
  }

  #roomBytes(peer: NodeId): number {
    return Math.min(this.#transport.windowOf?.(peer)?.roomBytes ?? Infinity, TURN_BYTES_MAX)
  }

  #dequeue(): void {
    for (const [peer, queue] of this.#queues) {
      const waiting = this.#waitingFor(peer)
      const roomBytes = this.#roomBytes(peer)
      while (!queue.isEmpty && waiting.normalBytes + queue.readingBytes < roomBytes) queue.sendNext()
      if (queue.isEmpty && queue.readingBytes === 0) this.#queues.delete(peer)
    }
  }

  #sendAll(peer: NodeId, messages: readonly RoutedMessage[], priority: FramePriority): void {
    let start = 0
    let frameBytes = 0
    for (let i = 0; i < messages.length; i++) {
      const size = messageSizeBytes(messages[i]!)
      if (frameBytes > 0 && frameBytes + size > FRAME_BYTES_MAX) {
        this.#send(peer, messages.slice(start, i), priority)
        start = i
        frameBytes = 0
      }
      frameBytes += size
    }
    this.#send(peer, start === 0 ? messages : messages.slice(start), priority)
  }

  #send(peer: NodeId, messages: readonly RoutedMessage[], priority: FramePriority): void {
    if (this.#isMuted) return
    const stamp = this.#stampFor?.(peer, priority)
    const parts = this.#encode(stamp === undefined ? messages : [stamp, ...messages])
    if (parts.length === 1) this.#transport.send(peer, parts[0]!, priority)
    else this.#transport.sendParts!(peer, parts, priority)
  }

  #encode(messages: readonly RoutedMessage[]): readonly Uint8Array[] {
    const last = this.#last
    if (
      last?.messages.length === messages.length &&
      messages.every((one, i) => isSame(one, last.messages[i]!))
    )
      return last.parts
    const sharedBytesMin =
      this.#transport.sendParts === undefined ? Number.POSITIVE_INFINITY : SHARED_BYTES_MIN
    const parts = encodeFrameParts(messages, this.#epoch, sharedBytesMin)
    this.#last = { messages, parts }
    return parts
  }
}

/** Returns true if two Raft messages encode to the same bytes. The recipient is not part of the encoding. */
function isSame(one: RoutedMessage, other: RoutedMessage): boolean {
  const { message: a, entries } = one
  const { message: b } = other
  return (
    one.group === other.group &&
    one.incarnation === other.incarnation &&
    a.kind === b.kind &&
    a.reject === b.reject &&
    a.term === b.term &&
    a.index === b.index &&
    a.logTerm === b.logTerm &&
    a.commit === b.commit &&
    a.hint === b.hint &&
    a.hintTerm === b.hintTerm &&
    a.context === b.context &&
    entries.length === other.entries.length &&
    entries.every((entry, i) => entry === other.entries[i])
  )
}
