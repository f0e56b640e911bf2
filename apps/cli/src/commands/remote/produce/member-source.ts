/** Matches one JSON token: a string, a punctuation mark, or a number or other literal. */
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s"{}[\],:]+/g

/**
 * Returns the source text of one member's value in a JSON object, without whitespace. Numbers keep all their digits,
 * whereas parsing would round them to 53 bits.
 * @param json a valid JSON object
 * @returns the value of the last member with that name, as in `JSON.parse`, or an empty string if there is none
 */
export function memberSource(json: string, name: string): string {
  const tokens = json.match(TOKENS) ?? []
  let source = ''
  let depth = 0
  let start = 1
  for (const [i, token] of tokens.entries()) {
    if (depth === 1 && (token === ',' || token === '}') && i > start) {
      // A member is a name, a colon and a value.
      if (JSON.parse(tokens[start]!) === name) source = tokens.slice(start + 2, i).join('')
      start = i + 1
    }
    if (token === '{' || token === '[') depth++
    else if (token === '}' || token === ']') depth--
  }
  return source
}
