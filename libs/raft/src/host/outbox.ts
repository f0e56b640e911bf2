import { MessageKind, type NodeId } from '../core/types.js'
import { encodeFrameParts, messageSizeBytes, type RoutedMessage } from './codec.js'

/** Limits how much a peer has to buffer. */
const FRAME_BYTES_MAX = 4 * 1024 * 1024
/** An approximate limit per peer, so that one group cannot saturate a connection. */
const TURN_BYTES_MAX = 8 * 1024 * 1024
/** Smaller entries are cheaper to copy than to send as separate parts. */
const SHARED_BYTES_MIN = 16 * 1024

/** Send priority of a frame. `urgent` is for Raft heartbeats and elections, and `bulk` frames wait for all others. */
export type FramePriority = 'urgent' | 'normal' | 'bulk'

/** Sends frames (encoded batches of Raft messages) to peers. A transport may lose frames, but must not corrupt them. */
export interface RaftTransport {
  /**
   * Sends a frame to a peer without blocking. Returns false if the frame was dropped immediately, because there is no
   * connection or the connection's queue is full.
   */
  send(peer: NodeId, frame: Uint8Array, priority: FramePriority): boolean
  /** Like `send`, for a frame in consecutive parts. With this method, large log entries are not copied into their frames. */
  sendParts?(peer: NodeId, parts: readonly Uint8Array[], priority: FramePriority): boolean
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

  /** Drops the waiting messages, and all others until `resume`. */
  mute(): void {
    this.#isMuted = true
    this.#waiting = []
  }

  resume(epoch: number): void {
    this.#isMuted = false
    this.#epoch = epoch
  }

  add(routed: RoutedMessage): void {
    if (this.#isMuted) return
    const { to, kind } = routed.message
    let waiting = this.#waiting.find(({ peer }) => peer === to)
    if (waiting === undefined) {
      waiting = { peer: to, urgent: [], normal: [] }
      this.#waiting.push(waiting)
    }
    if (kind === MessageKind.APPEND || kind === MessageKind.APPEND_RESPONSE) waiting.normal.push(routed)
    else waiting.urgent.push(routed)
  }

  /** Returns true if messages exceeded the per-peer limit, and remain for the next flush. */
  flush(): boolean {
    const waiting = this.#waiting
    if (waiting.length === 0) return false
    this.#waiting = []
    for (const { peer, urgent, normal } of waiting) {
      if (urgent.length > 0) this.#sendAll(peer, urgent, 'urgent')
      if (normal.length > 0) this.#sendAll(peer, normal, 'normal')
    }
    this.#last = undefined
    return !this.isEmpty
  }

  /**
   * Sends an empty frame as a process-level heartbeat, unless the peer was sent Raft messages since the last call.
   * @param isRequired sends it in any case, because the next call would be too late
   */
  beat(peer: NodeId, isRequired = false): void {
    if (!this.#spokenTo.delete(peer) || isRequired) this.#send(peer, [], 'urgent')
    this.#last = undefined
  }

  /** Leaves the messages that exceed `TURN_BYTES_MAX` for the next flush. */
  #sendAll(peer: NodeId, messages: readonly RoutedMessage[], priority: FramePriority): void {
    this.#spokenTo.add(peer)
    let start = 0
    let frameBytes = 0
    let turnBytes = 0
    for (let i = 0; i < messages.length; i++) {
      const size = messageSizeBytes(messages[i]!)
      if (frameBytes > 0 && frameBytes + size > FRAME_BYTES_MAX) {
        this.#send(peer, messages.slice(start, i), priority)
        start = i
        frameBytes = 0
        if (turnBytes > TURN_BYTES_MAX) {
          for (const left of messages.slice(i)) this.add(left)
          return
        }
      }
      frameBytes += size
      turnBytes += size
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
