import { invariant } from '@sluice/foundation'

/**
 * One-dimensional arrays in PostgreSQL's binary format (`array_recv`), big endian:
 *
 *     dimensions i32 = 1 | has nulls i32 = 0 | element type i32 | length i32 | lower bound i32 = 1
 *     per element: size i32, bytes
 *
 * `pg` sends a Buffer unchanged, which avoids encoding bytes as hex and numbers as text.
 */
const HEADER_BYTES = 20
const INT4_OID = 23
const INT8_OID = 20
const BYTEA_OID = 17
const TEXT_OID = 25

/** An `integer[]` or a `bigint[]`. The values must be safe integers. */
export interface NumberArray {
  readonly elementBytes: 4 | 8
  readonly values: readonly number[]
}

export function int4Array(values: readonly number[]): Buffer {
  return numberArray({ elementBytes: 4, values })
}

export function int8Array(values: readonly number[]): Buffer {
  return numberArray({ elementBytes: 8, values })
}

function numberArray(array: NumberArray): Buffer {
  const buffer = Buffer.allocUnsafe(sizeOfArray(array))
  setArray(viewOf(buffer), 0, array)
  return buffer
}

export function sizeOfArray({ elementBytes, values }: NumberArray): number {
  return HEADER_BYTES + values.length * (4 + elementBytes)
}

export function setArray(view: DataView, start: number, { elementBytes, values }: NumberArray): void {
  setHeader(view, start, elementBytes === 4 ? INT4_OID : INT8_OID, values.length)
  for (let i = 0, at = start + HEADER_BYTES; i < values.length; i++, at += 4 + elementBytes) {
    view.setInt32(at, elementBytes)
    if (elementBytes === 4) setInteger(view, at + 4, values[i]!)
    else setBigint(view, at + 4, values[i]!)
  }
}

export function setInteger(view: DataView, at: number, value: number): void {
  invariant((value | 0) === value, 'an integer has 32 bits')
  view.setInt32(at, value)
}

/** Writes a safe integer as the eight bytes of a `bigint`. */
export function setBigint(view: DataView, at: number, value: number): void {
  const high = Math.floor(value / 0x1_0000_0000)
  view.setInt32(at, high)
  view.setUint32(at + 4, value - high * 0x1_0000_0000)
}

export function byteaArray(values: readonly Uint8Array[]): Buffer {
  return bytesArray(values, BYTEA_OID)
}

export function textArray(values: readonly string[]): Buffer {
  return bytesArray(
    values.map((value) => Buffer.from(value)),
    TEXT_OID,
  )
}

function bytesArray(values: readonly Uint8Array[], elementOid: number): Buffer {
  let sizeBytes = 0
  for (const value of values) sizeBytes += 4 + value.length
  const buffer = Buffer.allocUnsafe(HEADER_BYTES + sizeBytes)
  setHeader(viewOf(buffer), 0, elementOid, values.length)
  let at = HEADER_BYTES
  for (const value of values) {
    buffer.writeInt32BE(value.length, at)
    buffer.set(value, at + 4)
    at += 4 + value.length
  }
  return buffer
}

function setHeader(view: DataView, at: number, elementOid: number, length: number): void {
  view.setInt32(at, 1)
  view.setInt32(at + 4, 0)
  view.setInt32(at + 8, elementOid)
  view.setInt32(at + 12, length)
  view.setInt32(at + 16, 1)
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}
