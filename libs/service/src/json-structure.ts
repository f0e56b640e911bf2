import { BrokerError } from '@sluice/domain'

/** No valid API request nests deeper than five levels. */
const DEPTH_MAX = 64
/** The largest valid produce request has about 20,000 arrays and objects. */
const CONTAINERS_MAX = 100_000
/**
 * The maximum number of array items and object fields in one JSON request body, not counting the first of each array
 * or object. It allows 10,000 messages with about 25 fields and headers each.
 */
const ITEMS_MAX = 250_000
const SHORT_CHARACTERS_MAX = 4096

const QUOTE = 0x22
const COMMA = 0x2c
const BACKSLASH = 0x5c
const ARRAY_START = 0x5b
const ARRAY_END = 0x5d
const OBJECT_START = 0x7b
const OBJECT_END = 0x7d
/**
 * Matches the content of a JSON string up to its closing quote, or up to 1000 escapes. The limit is needed because each
 * escape takes space on the regular expression engine's stack.
 */
const STRING_CONTENT = /[^"\\]*(?:\\.[^"\\]*){0,1000}/sy

/**
 * Rejects JSON that is expensive to parse, or that would overflow the stack of whatever walks it later. It
 * allocates nothing. Brackets inside strings do not count, and syntax errors are left to the parser.
 * @throws BrokerError INVALID_REQUEST, PAYLOAD_TOO_LARGE
 */
export function checkJsonStructure(text: string): void {
  // A short text can exceed only the depth limit, and only if it has that many brackets.
  if (text.length <= SHORT_CHARACTERS_MAX && countOf(text, '{') + countOf(text, '[') <= DEPTH_MAX) return
  let depth = 0
  let containerCount = 0
  let itemCount = 0
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) at = endOfString(text, at + 1)
    else if (code === COMMA && ++itemCount > ITEMS_MAX)
      throw new BrokerError(
        'PAYLOAD_TOO_LARGE',
        `the JSON has more than ${ITEMS_MAX} fields and array items; send fewer messages or headers per request`,
      )
    else if (code === ARRAY_END || code === OBJECT_END) depth--
    else if (code === ARRAY_START || code === OBJECT_START) {
      if (++depth > DEPTH_MAX) throw tooComplex(`is nested more than ${DEPTH_MAX} levels deep`)
      if (++containerCount > CONTAINERS_MAX)
        throw tooComplex(`has more than ${CONTAINERS_MAX} arrays and objects`)
    }
  }
}

/** Stops counting above `DEPTH_MAX`. */
function countOf(text: string, bracket: string): number {
  let count = 0
  for (let at = text.indexOf(bracket); at !== -1 && count <= DEPTH_MAX; at = text.indexOf(bracket, at + 1))
    count++
  return count
}

function endOfString(text: string, start: number): number {
  // This search is the fastest, unless it stops at one escaped quote after another, as in JSON inside a string.
  const quote = text.indexOf('"', start)
  if (quote === -1) return text.length
  if (text.charCodeAt(quote - 1) !== BACKSLASH) return quote
  let at = start
  do {
    STRING_CONTENT.lastIndex = at
    STRING_CONTENT.test(text)
    at = STRING_CONTENT.lastIndex
  } while (at < text.length - 1 && text.charCodeAt(at) === BACKSLASH)
  return at
}

function tooComplex(problem: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `the JSON ${problem}; send a structured message as a string`)
}
