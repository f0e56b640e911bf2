/** The parts of `JSON` that give access to a value's source text, which ES2025 lacks. */
interface SourceJson {
  parse(
    text: string,
    reviver: (key: string, value: unknown, context: { source?: string }) => unknown,
  ): unknown
  rawJSON(text: string): unknown
}

const sourceJson = JSON as unknown as SourceJson

/** 2^53 has 16 digits, so a number keeps every shorter integer. */
const LONG_DIGITS = /\d{16}/
const LONG_INTEGERS = /(?<![\d."])\d{16,}(?![\d."eE])/g
const INTEGER = /^-?\d{16,}$/

/**
 * Like `JSON.parse`, but returns a `bigint` for an integer that a number would print with other digits.
 * @throws SyntaxError
 */
export function parseExactJson(text: string): unknown {
  // A reviver is several times slower, so it runs only if the text may have such an integer.
  if (!LONG_DIGITS.test(text) || text.match(LONG_INTEGERS)?.some(isRounded) !== true) return JSON.parse(text)
  return sourceJson.parse(text, (_key, value, { source = '' }) =>
    INTEGER.test(source) && isRounded(source) ? BigInt(source) : value,
  )
}

/** Like `JSON.stringify`, but writes a `bigint` as an integer. @throws TypeError for a cycle */
export function stringifyExactJson(value: unknown): string | undefined {
  try {
    return JSON.stringify(value)
  } catch {
    // A replacer is slower too. Any other cause throws again.
    return JSON.stringify(value, (_key, item: unknown) =>
      typeof item === 'bigint' ? sourceJson.rawJSON(String(item)) : item,
    )
  }
}

function isRounded(digits: string): boolean {
  return String(Number(digits)) !== digits
}
