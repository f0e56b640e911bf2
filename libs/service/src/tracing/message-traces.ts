/**
 * Matches a message's `traceparent` header in JSON. It cannot match inside a string value, whose quotes are escaped.
 */
const HEADER = /"traceparent"\s*:\s*"(00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2})"/g
const NAME = '"traceparent"'
/** The maximum number of message traces that one tracing span links to. */
const TRACES_MAX = 128

/**
 * Returns the `traceparent` headers of the messages in a JSON body.
 * @param json a request or response body, which is searched without being parsed
 */
export function tracesOfMessages(json: Uint8Array): readonly string[] {
  const bytes = Buffer.from(json.buffer, json.byteOffset, json.byteLength)
  const first = bytes.indexOf(NAME)
  if (first === -1) return []
  const found = new Set<string>()
  for (const [, traceparent] of bytes.toString('latin1', first).matchAll(HEADER)) {
    found.add(traceparent!)
    if (found.size === TRACES_MAX) break
  }
  return [...found]
}
