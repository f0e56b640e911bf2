/** A string, a punctuation mark, or a number or other literal. */
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s"{}[\],:]+/g

/**
 * The source of a member of a JSON object, without whitespace. Numbers keep their digits, which parsing would round to 53 bits.
 * @param json a valid JSON object
 * @returns the last member of that name, as `JSON.parse` does; an empty string when there is none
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
