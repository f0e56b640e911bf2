import type { DedupEntry, KeyOutcome } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { CaptureBounds } from '../capture-bounds.js'
import { isInSpans, type OffsetSpan } from '../offset-span.js'
import { IdRing } from './id-ring.js'
import { REQUEST_ID_BYTES } from '../entries/request-id.js'

/** About 50 MB per replica. At the limit, the leader rejects new keys rather than evict one within its window. */
export const DEDUP_KEYS_PER_PARTITION_MAX = 1_000_000

/** The fields of a key: its message's offset, the write manager's timestamp, and the leader's append time. */
const OFFSET = 0
const AT = 1
const APPENDED_AT = 2
const FIELDS = [OFFSET, AT, APPENDED_AT]

/** The 16-byte hash, then the fields as little-endian f64. */
export const PACKED_DEDUP_KEY_BYTES = REQUEST_ID_BYTES + 8 * FIELDS.length

/** @param packed must not be empty */
export function lastOffsetOfDedupKeys(packed: Uint8Array): number {
  const view = new DataView(packed.buffer, packed.byteOffset, packed.length)
  return view.getFloat64(packed.length - PACKED_DEDUP_KEY_BYTES + REQUEST_ID_BYTES + 8 * OFFSET, true)
}

export interface DedupKeysDelta {
  /** Packed, oldest first. May be empty. */
  readonly added: Uint8Array
  /** The stored dedup keys of messages before this offset are deleted first. */
  readonly keptFrom: number
}

/**
 * The dedup keys of a partition's messages, oldest first. Only the leader checks for duplicates, so replicas need not
 * remove expired keys at the same moment.
 */
export class DedupKeys {
  #ring = new IdRing(FIELDS.length)
  /** The number of keys added since the last `drain`. */
  #addedCount = 0
  #hasRemoved = false
  /** Whether the next flush must replace all stored keys. */
  #isRewritten = false
  #keptFrom = 0
  /** The number of oldest keys that have expired, and are kept only for `locate`. */
  #expiredCount = 0

  constructor(packed: Uint8Array = new Uint8Array(0)) {
    const view = new DataView(packed.buffer, packed.byteOffset, packed.length)
    for (let at = 0; at < packed.length; at += PACKED_DEDUP_KEY_BYTES) {
      const fields = FIELDS.map((field) => view.getFloat64(at + REQUEST_ID_BYTES + 8 * field, true))
      this.#push(packed.subarray(at, at + REQUEST_ID_BYTES), fields)
    }
  }

  get size(): number {
    return this.#ring.size
  }

  /** The offset of the oldest key's message. */
  get firstOffset(): number {
    return this.size === 0 ? Infinity : this.#ring.field(0, OFFSET)
  }

  /** Looks up the hash at byte `at`, which may have expired. */
  has(keyHashes: Uint8Array, at: number): boolean {
    return this.#ring.has(keyHashes, at)
  }

  /** Ignores a message that was appended at or before `expiredAt`. */
  find(keyHash: string, expiredAt: number): KeyOutcome | undefined {
    const ring = this.#ring
    const position = ring.find(keyHash)
    if (
      position === undefined ||
      position < this.#expiredCount ||
      ring.field(position, APPENDED_AT) <= expiredAt
    )
      return undefined
    return { kind: 'stored', baseOffset: ring.field(position, OFFSET), at: ring.field(position, AT) }
  }

  /** Returns the earliest append time of a key after `ms`, or infinity. */
  firstAppendedAfter(ms: number): number {
    let [low, high] = [this.#expiredCount, this.size]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#ring.field(middle, APPENDED_AT) <= ms) low = middle + 1
      else high = middle
    }
    return low < this.size ? this.#ring.field(low, APPENDED_AT) : Infinity
  }

  /** Returns the newest message with a key, even if the key has expired. */
  locate(keyHash: string): Readonly<Record<'offset' | 'at' | 'appendedAt', number>> | undefined {
    const ring = this.#ring
    const position = ring.find(keyHash)
    if (position === undefined) return undefined
    return {
      offset: ring.field(position, OFFSET),
      at: ring.field(position, AT),
      appendedAt: ring.field(position, APPENDED_AT),
    }
  }

  /** @param appendedAt must never decrease */
  add(entries: readonly DedupEntry[], baseOffset: number, appendedAt: number): void {
    for (const { keyHash, at, first, hold } of entries) {
      if (keyHash === undefined || hold !== undefined) continue
      this.#push(keyHash, [baseOffset + first, at, appendedAt])
      this.#addedCount++
    }
  }

  /**
   * @param kept expired keys from this offset on remain, while the partition has at most `sizeMax` keys
   * @returns false if it has removed `countMax` keys, and more are due
   */
  expire(expiredAt: number, kept = { from: Infinity, sizeMax: 0 }, countMax = Infinity): boolean {
    const ring = this.#ring
    while (this.#expiredCount < this.size && ring.field(this.#expiredCount, APPENDED_AT) <= expiredAt)
      this.#expiredCount++
    let count = 0
    while (this.#expiredCount > 0 && (this.size > kept.sizeMax || ring.field(0, OFFSET) < kept.from)) {
      if (count++ === countMax) return false
      this.#removeOldest()
    }
    this.#ring.shrink()
    return true
  }

  removeIn(spans: readonly OffsetSpan[]): void {
    const old = this.#ring
    const expiredCount = this.#expiredCount
    this.#ring = new IdRing(FIELDS.length)
    for (let position = 0; position < old.size; position++) {
      const fields = FIELDS.map((field) => old.field(position, field))
      if (!isInSpans(fields[OFFSET]!, spans)) this.#ring.push(old.idAt(position), fields)
      else if (position < expiredCount) this.#expiredCount--
    }
    this.#addedCount = this.size
    this.#hasRemoved = true
    this.#isRewritten = true
  }

  snapshot(): Uint8Array {
    return this.#packed(this.size)
  }

  capture({ keysFrom }: CaptureBounds): Iterable<number> {
    let first = 0
    while (first < this.size && this.#ring.field(first, OFFSET) < keysFrom) first++
    return this.#ring.hashesFrom(first)
  }

  drain(): DedupKeysDelta | undefined {
    if (this.#addedCount === 0 && !this.#hasRemoved) return undefined
    const added = this.#packed(Math.min(this.#addedCount, this.size))
    this.#addedCount = 0
    this.#hasRemoved = false
    const keptFrom = this.#isRewritten ? Number.MAX_SAFE_INTEGER : this.#keptFrom
    this.#isRewritten = false
    return { added, keptFrom }
  }

  checkConsistency(): void {
    this.#ring.checkConsistency()
    invariant(this.#expiredCount <= this.size, 'only stored dedup keys count as expired')
    invariant(this.#keptFrom <= this.firstOffset, 'a flush deletes only dedup keys that were removed')
  }

  /** Serialises the newest `count` dedup keys, oldest first. */
  #packed(count: number): Uint8Array {
    const packed = Buffer.allocUnsafe(count * PACKED_DEDUP_KEY_BYTES)
    for (let i = 0; i < count; i++) {
      const position = this.size - count + i
      const at = i * PACKED_DEDUP_KEY_BYTES
      packed.set(this.#ring.idAt(position), at)
      for (const field of FIELDS)
        packed.writeDoubleLE(this.#ring.field(position, field), at + REQUEST_ID_BYTES + 8 * field)
    }
    return packed
  }

  #push(keyHash: string | Uint8Array, fields: readonly number[]): void {
    // The leader accepted this key, so the oldest key had already expired on the leader.
    if (this.size === DEDUP_KEYS_PER_PARTITION_MAX) this.#removeOldest()
    this.#ring.push(keyHash, fields)
  }

  #removeOldest(): void {
    this.#keptFrom = this.#ring.field(0, OFFSET) + 1
    this.#hasRemoved = true
    this.#expiredCount = Math.max(this.#expiredCount - 1, 0)
    this.#ring.removeOldest()
  }
}
