import { ByteWriter } from '@sluice/foundation'
import type { Field } from './field.js'

/** Adds an encoding that refers to a value's `bytes` and `rest` fields, which must not change afterwards. */
export function gathered<T>(type: Field<T>): Field<T> {
  return {
    ...type,
    encodeParts(value) {
      const writer = ByteWriter.open(0)
      type.write(writer, value)
      return writer.finishParts()
    },
  }
}
