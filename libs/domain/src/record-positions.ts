import { BATCH_HEADER_BYTES, isSparse, readBatchHeader } from './record-batch.js'
import { ByteReader, corrupt } from './byte-reader.js'

/** Byte positions of the keys and values in a batch. Each array has one element per record. */
export interface RecordPositions {
  /** Each record's timestamp, in milliseconds after the batch's base timestamp. */
  readonly timestampDeltas: readonly number[]
  readonly keyStarts: readonly number[]
  /** −1 for a null key. */
  readonly keyLengths: readonly number[]
  readonly valueStarts: readonly number[]
  /** −1 for a null value. */
  readonly valueLengths: readonly number[]
  /** Each record's offset relative to the batch's base offset. Absent when every offset of the batch has a record. */
  readonly offsetDeltas?: readonly number[]
}

/**
 * Returns the byte positions of the keys and values in a record batch, with which SQL queries extract its records.
 * @throws BrokerError CORRUPT_BATCH
 */
export function recordPositions(bytes: Uint8Array, header = readBatchHeader(bytes)): RecordPositions {
  const { recordCount } = header
  const offsetDeltas: number[] | undefined = isSparse(header) ? [] : undefined
  const reader = new ByteReader(bytes, BATCH_HEADER_BYTES, bytes.length)
  const timestampDeltas = new Array<number>(recordCount)
  const keyStarts = new Array<number>(recordCount)
  const keyLengths = new Array<number>(recordCount)
  const valueStarts = new Array<number>(recordCount)
  const valueLengths = new Array<number>(recordCount)
  for (let i = 0; i < recordCount; i++) {
    const length = reader.varint()
    const end = reader.position + length
    reader.byte()
    timestampDeltas[i] = reader.varlong()
    const offsetDelta = reader.varint()
    offsetDeltas?.push(offsetDelta)
    const keyLength = reader.varint()
    keyLengths[i] = keyLength
    keyStarts[i] = Math.max(0, reader.span(keyLength))
    const valueLength = reader.varint()
    valueLengths[i] = valueLength
    valueStarts[i] = Math.max(0, reader.span(valueLength))
    if (end < reader.position) throw corrupt(`record ${i} is longer than its length field`)
    reader.span(end - reader.position)
  }
  const positions = { timestampDeltas, keyStarts, keyLengths, valueStarts, valueLengths }
  return offsetDeltas === undefined ? positions : { ...positions, offsetDeltas }
}
