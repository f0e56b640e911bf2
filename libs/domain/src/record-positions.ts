import { BATCH_HEADER_BYTES, isSparse, readBatchHeader } from './record-batch.js'
import { ByteReader, corrupt } from './byte-reader.js'

/** Byte positions of the keys and values in a batch. Each array has one element per record. */
export interface RecordPositions {
  /** Milliseconds from the batch's base timestamp. */
  readonly timestampDeltas: readonly number[]
  readonly keyStarts: readonly number[]
  /** A length of −1 means that the key is null. */
  readonly keyLengths: readonly number[]
  readonly valueStarts: readonly number[]
  /** A length of −1 means that the value is null. */
  readonly valueLengths: readonly number[]
  /** Offsets relative to the base offset. Absent when every offset of the batch has a record. */
  readonly offsetDeltas?: readonly number[]
}

/** Computes the positions that SQL needs to extract records from a stored batch. @throws BrokerError CORRUPT_BATCH */
export function recordPositions(bytes: Uint8Array): RecordPositions {
  const header = readBatchHeader(bytes)
  const { recordCount } = header
  const offsetDeltas: number[] | undefined = isSparse(header) ? [] : undefined
  const reader = new ByteReader(bytes, BATCH_HEADER_BYTES, bytes.length)
  const timestampDeltas: number[] = []
  const keyStarts: number[] = []
  const keyLengths: number[] = []
  const valueStarts: number[] = []
  const valueLengths: number[] = []
  for (let i = 0; i < recordCount; i++) {
    const length = reader.varint()
    const end = reader.position + length
    reader.byte()
    timestampDeltas.push(reader.varlong())
    const offsetDelta = reader.varint()
    offsetDeltas?.push(offsetDelta)
    const keyLength = reader.varint()
    keyLengths.push(keyLength)
    keyStarts.push(Math.max(0, reader.span(keyLength)))
    const valueLength = reader.varint()
    valueLengths.push(valueLength)
    valueStarts.push(Math.max(0, reader.span(valueLength)))
    if (end < reader.position) throw corrupt(`record ${i} is longer than its length field`)
    reader.span(end - reader.position)
  }
  const positions = { timestampDeltas, keyStarts, keyLengths, valueStarts, valueLengths }
  return offsetDeltas === undefined ? positions : { ...positions, offsetDeltas }
}
