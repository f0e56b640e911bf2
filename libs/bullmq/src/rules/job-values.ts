/** The size limits of a result in an ack, and of progress in a lease extension. */
const BYTES_MAX = { result: 64 * 1024, progress: 1024 }
/** The broker accepts 64 levels in a request, some of which surround the value. */
const DEPTH_MAX = 60

/** Returns whether the broker stores a result or progress with its job. Any other value needs a note. */
export function fitsJob(kind: keyof typeof BYTES_MAX, json: string, value: unknown): boolean {
  return Buffer.byteLength(json) <= BYTES_MAX[kind] && isAccepted(value, DEPTH_MAX)
}

/** Returns whether parsed JSON is shallow enough for a request, and has no key that could pollute a prototype. */
function isAccepted(value: unknown, depthMax: number): boolean {
  if (typeof value !== 'object' || value === null) return true
  if (depthMax === 0 || Object.hasOwn(value, '__proto__')) return false
  if (Object.hasOwn(value, 'constructor') && Object.hasOwn(Object(value.constructor) as object, 'prototype'))
    return false
  return Object.values(value).every((member) => isAccepted(member, depthMax - 1))
}

/**
 * Returns the JSON that readers get in place of a result or progress that is unavailable. BullMQ exposes both as plain
 * fields, so a read cannot throw an error instead.
 */
export function placeholderOf(code: 'INVALID_RESULT' | 'INVALID_PROGRESS', error: string): string {
  return JSON.stringify({ code, error })
}

/** Cuts a text to its first characters, and says how many it omits. */
export function shortened(text: string, lengthMax: number): string {
  if (text.length <= lengthMax) return text
  return `${text.slice(0, lengthMax)}… (${text.length - lengthMax} characters omitted)`
}
