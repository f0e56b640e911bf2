import { types } from 'node:util'
import { messageOf } from '@sluice/foundation'
import { ReplicatedDecodeError, ReplicatedDefinitionError } from './errors.js'
import { privateFieldOf } from './private-fields.js'
import { copyOf } from './value-codec.js'

/**
 * An object that serialises its own state as a series of parts. Each part must be a value that `encodeValue` accepts,
 * and small enough to encode in a few milliseconds. `capture` must return a point-in-time copy that is unaffected by
 * later changes to the object.
 */
export interface Capturable {
  capture(): Iterable<unknown>
  /** Replaces the state. It must validate all parts before it changes anything. */
  restore(parts: readonly unknown[]): void
}

/** Captures and restores the state of one object. */
export interface ObjectState {
  /** Captures the current state. The parts may be iterated later. */
  capture(): Iterable<unknown>
  /** Validates the parts, and returns a function that installs them. */
  prepare(parts: readonly unknown[]): () => void
}

/**
 * Returns the state accessor of an object. An object without `capture` and `restore` is captured as one value that
 * holds all its own fields. The fields must hold plain data, and a value that two fields share is duplicated by a
 * restore.
 *
 * @throws ReplicatedDefinitionError if the object has state that a snapshot would miss
 */
export function stateOf(object: object): ObjectState {
  if (isCapturable(object))
    return {
      capture: () => object.capture(),
      prepare: (parts) => () => object.restore(parts),
    }
  checkAllIsSeen(object)
  return {
    capture: () => [copiedFieldsOf(object)],
    prepare: (parts) => {
      const [fields] = parts
      if (parts.length !== 1 || fields === null || typeof fields !== 'object')
        throw new ReplicatedDecodeError('the snapshot state of an object is not a record of fields')
      return () => {
        for (const key of fieldsOf(object)) if (!(key in fields)) Reflect.deleteProperty(object, key)
        Object.assign(object, fields)
      }
    },
  }
}

/**
 * Checks that a snapshot captures all state. Anything that it misses would differ on a node restored from the snapshot.
 */
function checkAllIsSeen(object: object): void {
  const hidden = privateFieldOf(object) ?? hiddenPropertyOf(object) ?? contentOf(object)
  if (hidden !== undefined) throw notCaptured(`${hidden} would be missing from snapshots`)
  if (fieldsOf(object).length === 0) throw notCaptured('the object has no fields to capture')
  try {
    copiedFieldsOf(object)
  } catch (cause) {
    throw notCaptured(`a field cannot be captured: ${messageOf(cause)}`, { cause })
  }
}

function notCaptured(why: string, options?: ErrorOptions): ReplicatedDefinitionError {
  return new ReplicatedDefinitionError(
    `${why}: keep the state in public fields of plain data, or give the object the methods capture and restore`,
    options,
  )
}

/** Finds an own data property that `Object.keys` does not list. */
function hiddenPropertyOf(object: object): string | undefined {
  const seen = new Set<string | symbol>(Object.keys(object))
  const hidden = Reflect.ownKeys(object).find(
    (key) => !seen.has(key) && typeof Reflect.get(object, key) !== 'function',
  )
  return hidden === undefined ? undefined : `the property ${String(hidden)}`
}

/** Describes the internal contents of an object whose class extends a built-in such as Map. */
function contentOf(object: object): string | undefined {
  const hasContent =
    types.isMap(object) || types.isSet(object) || types.isDate(object) || types.isBoxedPrimitive(object)
  return hasContent
    ? `the ${Object.prototype.toString.call(object).slice(8, -1)} contents of the object`
    : undefined
}

function copiedFieldsOf(object: object): Record<string, unknown> {
  return Object.fromEntries(fieldsOf(object).map((key) => [key, copyOf(valueIn(object, key))]))
}

function isCapturable(object: object): object is Capturable {
  return (
    'capture' in object &&
    typeof object.capture === 'function' &&
    'restore' in object &&
    typeof object.restore === 'function'
  )
}

function fieldsOf(object: object): string[] {
  return Object.keys(object).filter((key) => typeof valueIn(object, key) !== 'function')
}

function valueIn(object: object, key: string): unknown {
  return (object as Record<string, unknown>)[key]
}
