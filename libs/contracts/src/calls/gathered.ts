import { sizeOfParts } from '@sluice/foundation'
import { BinaryWriter } from './binary.js'
import type { Field } from './field.js'

/**
 * Adds an encoding that refers to a value's raw bytes instead of copying them.
 * @param rawOf returns all of the value's `bytes` and `rest` fields, which must not change afterwards
 */
export function gathered<T>(type: Field<T>, rawOf: (value: T) => readonly Uint8Array[]): Field<T> {
  return {
    ...type,
    encodeParts(value) {
      const writer = new GatheringWriter(type.size(value) - sizeOfParts(rawOf(value)))
      type.write(writer, value)
      return writer.finish()
    },
  }
}

class GatheringWriter extends BinaryWriter {
  readonly #parts: Uint8Array[] = []
  #partStart = 0

  override raw(value: Uint8Array): this {
    this.#parts.push(this.bytes.subarray(this.#partStart, this.position), value)
    this.#partStart = this.position
    return this
  }

  finish(): readonly Uint8Array[] {
    this.#parts.push(this.bytes.subarray(this.#partStart, this.position))
    return this.#parts
  }
}
