import { BUILD_VERSION, unboxed } from '@sluice/foundation'
import {
  type Entry,
  EntryKind,
  MessageKind,
  type NodeId,
  type RaftGroupId,
  type RaftMessage,
} from '../core/types.js'
import { frameMemory, temporaryView } from './frame-memory.js'

/**
 * The received bytes are not a valid frame of Raft messages. The whole frame is dropped, and none of its messages takes
 * effect.
 */
export class RaftDecodeError extends Error {
  override readonly name = 'RaftDecodeError'
}

/**
 * A frame received from a Raft peer has an unsupported format version, so the peer runs a different version of this
 * library.
 */
export class RaftVersionError extends RaftDecodeError {
  readonly code = 'UNSUPPORTED_VERSION'

  constructor(what: string, versions: { readonly found: number | undefined; readonly known: number }) {
    super(
      `unsupported ${what} version ${versions.found ?? 'none'}: release ${BUILD_VERSION} reads version ${versions.known}`,
    )
  }
}

export interface RoutedMessage {
  readonly group: RaftGroupId
  readonly incarnation: number
  readonly message: RaftMessage
  /** The log entries of an APPEND message, or the configuration of a RECOVERY_RESPONSE as one entry. */
  readonly entries: readonly Entry[]
}

/*
 * Frame, little endian: version u8 = 3 | epoch of the sender's process u32, then messages until the end.
 * A frame without messages is a process-level heartbeat.
 *
 *   group u32 | incarnation u32 | kind u8 | flags u8 (1 = reject) | pad u16 | term | index | logTerm | commit | hint |
 *   hintTerm | context (f64 each, non-negative safe integers) | count u32 | count × entry
 *   entry: term f64 | kind u8 | size u32 | data       its index is the message's index + 1, + 2, …
 *
 * The sender and receiver are implied by the connection, and are not encoded.
 */
const VERSION = 3
const HEAD_BYTES = 5
const MESSAGE_BYTES = 12 + 7 * 8 + 4
const ENTRY_BYTES = 13
const NO_ENTRIES: readonly Entry[] = []

/** Distinguishes message frames of any version from the snapshot frames on the same connection. */
export function isMessageFrame(frame: Uint8Array): boolean {
  return frame.length > 0 && frame[0]! < 0x10
}

/**
 * Returns the first 32 bits of a group's UUID. Messages carry this number to distinguish groups that reuse an id.
 * @param uuid 16 random bytes
 */
export function incarnationOf(uuid: Uint8Array): number {
  // Avoids a DataView: accessing `buffer` would move a small array off the heap, at ten times its size.
  return (uuid[0]! | (uuid[1]! << 8) | (uuid[2]! << 16) | (uuid[3]! << 24)) >>> 0
}

export function messageSizeBytes(routed: RoutedMessage): number {
  return copiedBytesOf(routed, Number.POSITIVE_INFINITY)
}

/** Returns the encoded size of an append whose entries have `dataBytes` in total. */
export function appendSizeBytes({ count }: RaftMessage, dataBytes: number): number {
  return MESSAGE_BYTES + count * ENTRY_BYTES + dataBytes
}

function copiedBytesOf({ entries }: RoutedMessage, sharedBytesMin: number): number {
  let size = MESSAGE_BYTES
  for (let i = 0; i < entries.length; i++) {
    const { length } = entries[i]!.data
    size += ENTRY_BYTES + (length < sharedBytesMin ? length : 0)
  }
  return size
}

/**
 * Returns the sender's restart counter.
 * @throws RaftDecodeError
 */
export function epochOf(frame: Uint8Array): number {
  checkHead(frame)
  return (frame[1]! | (frame[2]! << 8) | (frame[3]! << 16) | (frame[4]! << 24)) >>> 0
}

function checkHead(frame: Uint8Array): void {
  if (frame[0] !== VERSION) throw new RaftVersionError('Raft frame', { found: frame[0], known: VERSION })
  if (frame.length < HEAD_BYTES) throw new RaftDecodeError('the Raft frame ends inside its header')
}

/** @param epoch this process's restart counter, as a u32 */
export function encodeFrame(messages: readonly RoutedMessage[], epoch: number): Uint8Array {
  return encodeFrameParts(messages, epoch, Number.POSITIVE_INFINITY)[0]!
}

/** Returns a frame as consecutive parts. The data of an entry with at least `sharedBytesMin` is a part, and not copied. */
export function encodeFrameParts(
  messages: readonly RoutedMessage[],
  epoch: number,
  sharedBytesMin: number,
): readonly Uint8Array[] {
  let size = HEAD_BYTES
  for (let i = 0; i < messages.length; i++) size += copiedBytesOf(messages[i]!, sharedBytesMin)
  // A transport that takes no parts may rely on a frame filling its ArrayBuffer.
  const { memory, bytes, view, start } = frameMemory(size, sharedBytesMin !== Infinity)
  const parts: Uint8Array[] = []
  let partStart = start
  view.setUint8(start, VERSION)
  view.setUint32(start + 1, epoch, true)
  let at = start + HEAD_BYTES
  for (let i = 0; i < messages.length; i++) {
    const { group, incarnation, message, entries } = messages[i]!
    view.setUint32(at, group, true)
    view.setUint32(at + 4, incarnation, true)
    view.setUint8(at + 8, message.kind)
    view.setUint8(at + 9, message.reject ? 1 : 0)
    view.setUint16(at + 10, 0)
    view.setFloat64(at + 12, message.term, true)
    view.setFloat64(at + 20, message.index, true)
    view.setFloat64(at + 28, message.logTerm, true)
    view.setFloat64(at + 36, message.commit, true)
    view.setFloat64(at + 44, message.hint, true)
    view.setFloat64(at + 52, message.hintTerm, true)
    view.setFloat64(at + 60, message.context, true)
    view.setUint32(at + 68, entries.length, true)
    at += MESSAGE_BYTES
    for (let k = 0; k < entries.length; k++) {
      const { term, kind, data } = entries[k]!
      const { length } = data
      view.setFloat64(at, term, true)
      view.setUint8(at + 8, kind)
      view.setUint32(at + 9, length, true)
      at += ENTRY_BYTES
      if (length < sharedBytesMin) {
        bytes.set(data, at)
        at += length
      } else {
        parts.push(new Uint8Array(memory, partStart, at - partStart), data)
        partStart = at
      }
    }
  }
  if (partStart < at) parts.push(new Uint8Array(memory, partStart, at - partStart))
  return parts
}

/**
 * The entries' data are views of `bytes`, which must not be modified afterwards.
 * @throws RaftDecodeError if any part of the frame is invalid
 */
export function decodeFrame(
  bytes: Uint8Array,
  link: { readonly from: NodeId; readonly to: NodeId },
): readonly RoutedMessage[] {
  const view = temporaryView(bytes)
  checkHead(bytes)
  const messages: RoutedMessage[] = []
  let at = HEAD_BYTES
  while (at < bytes.length) {
    if (bytes.length - at < MESSAGE_BYTES) throw new RaftDecodeError('the Raft frame ends inside a message')
    const kind = view.getUint8(at + 8)
    if (!isMessageKind(kind)) throw new RaftDecodeError(`unknown Raft message kind ${kind}`)
    const count = view.getUint32(at + 68, true)
    const message: RaftMessage = {
      kind,
      from: link.from,
      to: link.to,
      term: natural(view, at + 12),
      index: natural(view, at + 20),
      logTerm: natural(view, at + 28),
      commit: natural(view, at + 36),
      reject: view.getUint8(at + 9) === 1,
      hint: natural(view, at + 44),
      hintTerm: natural(view, at + 52),
      context: natural(view, at + 60),
      count,
    }
    const group = view.getUint32(at, true) as RaftGroupId
    const incarnation = view.getUint32(at + 4, true)
    at += MESSAGE_BYTES
    if (count * ENTRY_BYTES > bytes.length - at)
      throw new RaftDecodeError('the Raft frame ends inside the entries of a message')
    let entries = NO_ENTRIES
    if (count > 0) {
      const decoded: Entry[] = []
      for (let i = 1; i <= count; i++) at = decodeEntry(bytes, view, at, message.index + i, decoded)
      entries = decoded
    }
    messages.push({ group, incarnation, message, entries })
  }
  return messages
}

function decodeEntry(bytes: Uint8Array, view: DataView, at: number, index: number, into: Entry[]): number {
  if (bytes.length - at < ENTRY_BYTES) throw new RaftDecodeError('the Raft frame ends inside an entry')
  const kind = view.getUint8(at + 8)
  if (!isEntryKind(kind)) throw new RaftDecodeError(`unknown log entry kind ${kind}`)
  const size = view.getUint32(at + 9, true)
  const start = at + ENTRY_BYTES
  if (size > bytes.length - start) throw new RaftDecodeError('the Raft frame ends inside an entry')
  into.push({ index, term: natural(view, at), kind, data: bytes.subarray(start, start + size) })
  return start + size
}

function natural(view: DataView, at: number): number {
  const value = view.getFloat64(at, true)
  if (!Number.isSafeInteger(value) || value < 0)
    throw new RaftDecodeError(`${value} is not a valid Raft term or log index`)
  return unboxed(value)
}

const MESSAGE_KINDS: ReadonlySet<number> = new Set(Object.values(MessageKind))
const ENTRY_KINDS: ReadonlySet<number> = new Set(Object.values(EntryKind))

function isMessageKind(value: number): value is MessageKind {
  return MESSAGE_KINDS.has(value)
}

function isEntryKind(value: number): value is EntryKind {
  return ENTRY_KINDS.has(value)
}
