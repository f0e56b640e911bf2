import { ByteReader } from './byte-reader.js'
import { BATCH_HEADER_BYTES, readBatchHeader } from './record-batch.js'

/**
 * Returns the parsed values of one header in a valid batch, by offset, or `undefined` if no message has it. It skips the
 * messages' values, so its cost does not depend on their size.
 */
export function findHeaders<Value>(
  batch: Uint8Array,
  name: string,
  parse: (text: string) => Value,
): ReadonlyMap<number, Value> | undefined {
  let found: Map<number, Value> | undefined
  let baseOffset: number | undefined
  const reader = new ByteReader(batch, BATCH_HEADER_BYTES, batch.length)
  while (reader.position < batch.length) {
    reader.varint()
    reader.byte()
    reader.varlong()
    const offsetDelta = reader.varint()
    reader.skipField()
    reader.skipField()
    for (let count = reader.varint(); count > 0; count--)
      if (reader.isText(name)) {
        baseOffset ??= readBatchHeader(batch).baseOffset
        found ??= new Map()
        found.set(baseOffset + offsetDelta, parse(reader.text(reader.varint())))
      } else reader.skipField()
  }
  return found
}
