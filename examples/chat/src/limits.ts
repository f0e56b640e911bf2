// The limits that both the servers and the client check. This file has no imports, so that the page can load it.

/** Maximum message length in Unicode code points. */
export const MESSAGE_LENGTH_MAX = 1000
/** A server closes a WebSocket that sends a larger request. */
export const REQUEST_BYTES_MAX = 16 * 1024

/** Returns a sentence that says by how much a message is too long, or `undefined` if it fits. */
export function lengthProblemOf(message: string): string | undefined {
  const { length } = Array.from(message)
  if (length <= MESSAGE_LENGTH_MAX) return undefined
  return `A message must have at most ${MESSAGE_LENGTH_MAX} characters, and this one has ${length}.`
}
