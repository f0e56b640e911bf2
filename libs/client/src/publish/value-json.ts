import { stringifyExactJson } from '../exact-json.js'
import { invalidMessage } from '../sluice-error.js'

/** A part of a value that JSON would drop or replace, and the path to it. */
interface Loss {
  readonly path: readonly (string | number)[]
  readonly what: string
  readonly advice: string
}

const BINARY_ADVICE = 'Publish the bytes as the value, or encode them as base64.'
const VIEW_ADVICE = `${BINARY_ADVICE} For a list of numbers, use Array.from().`
/**
 * Advice for the types that JSON cannot represent. The keys are `Symbol.toStringTag` values, which also identify
 * objects from other JavaScript realms.
 */
const ADVICE: Readonly<Record<string, string>> = {
  Map: 'Convert it with Object.fromEntries(map).',
  Set: 'Convert it with [...set].',
  Error: 'Publish its fields, such as { message: error.message }.',
  Blob: 'Publish the result of await blob.arrayBuffer().',
  File: 'Publish the result of await file.arrayBuffer().',
  ArrayBuffer: BINARY_ADVICE,
}
/** The wrapper object types, which JSON serialises as the primitives that they wrap. */
const BOXED = new Set(['String', 'Number', 'Boolean'])

/**
 * Serializes a value, and rejects it when content would be lost: JSON writes a `Map` as `{}` and `NaN` as `null`.
 * @throws SluiceError INVALID_MESSAGE
 */
export function jsonOf(value: unknown): string {
  let json: unknown
  let loss: Loss | undefined
  try {
    // Throws on cycles, which `findLoss` relies on.
    json = stringifyExactJson(value)
    loss = findLoss(value)
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    throw invalidMessage(`the value cannot be written as JSON: ${reason}`, error)
  }
  if (typeof json !== 'string') throw invalidMessage(`a value of type ${typeof value} cannot be published`)
  if (loss === undefined) return json
  const path = loss.path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${step}`)).join('')
  throw invalidMessage(`value${path} is ${loss.what}, which JSON cannot represent. ${loss.advice}`)
}

/** The name of a built-in type, such as `Map`; `Object` for plain objects and instances of ordinary classes. */
export function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1)
}

function findLoss(value: unknown): Loss | undefined {
  if (typeof value === 'number')
    return Number.isFinite(value) ? undefined : lost(String(value), 'Use null or a string.')
  if (typeof value !== 'object' || value === null) return undefined
  // This precedes `toJSON`, with which a `Buffer` would arrive as a plain object.
  if (ArrayBuffer.isView(value)) return lost(`an instance of ${tagOf(value)}`, VIEW_ADVICE)
  const fields = value as Record<string, unknown>
  if (typeof fields['toJSON'] === 'function')
    return tagOf(value) === 'Date' && Number.isNaN(Number(value))
      ? lost('an invalid Date', 'Use null or a valid date.')
      : undefined
  if (Array.isArray(value)) return findLossInItems(value)
  if (typeof fields['then'] === 'function') return lost('a promise', 'Await it first.')
  if (Object.getPrototypeOf(value) !== Object.prototype) {
    const loss = findHiddenContent(value)
    if (loss !== undefined) return loss
  }
  for (const name in fields) {
    const loss = findLoss(fields[name])
    if (loss !== undefined && Object.hasOwn(fields, name)) return { ...loss, path: [name, ...loss.path] }
  }
  return undefined
}

function findLossInItems(items: readonly unknown[]): Loss | undefined {
  for (let i = 0; i < items.length; i++) {
    const loss = findLoss(items[i])
    if (loss !== undefined) return { ...loss, path: [i, ...loss.path] }
  }
  return undefined
}

/** Detects an instance whose content is not in its enumerable properties. */
function findHiddenContent(instance: object): Loss | undefined {
  const tag = tagOf(instance)
  if (Object.hasOwn(ADVICE, tag)) return lost(`an instance of ${tag}`, ADVICE[tag]!)
  if (BOXED.has(tag) || Object.keys(instance).length > 0) return undefined
  if (tag === 'Object' && !hasGetters(instance)) return undefined
  const name = tag === 'Object' ? instance.constructor.name : tag
  return lost(`an instance of ${name}`, 'Convert it to a plain object, an array or a string.')
}

/**
 * Returns whether an object's class, or a base class, defines a getter. If such an object has no public fields, its
 * content is in private fields, which JSON would lose.
 */
function hasGetters(instance: object): boolean {
  const prototype = Object.getPrototypeOf(instance) as object | null
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return false
  const members = Object.values(Object.getOwnPropertyDescriptors(prototype))
  return members.some((member) => 'get' in member) || hasGetters(prototype)
}

function lost(what: string, advice: string): Loss {
  return { path: [], what, advice }
}
