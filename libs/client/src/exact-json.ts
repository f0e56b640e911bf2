/** The parts of `JSON` that give access to a value's source text, which ES2025 lacks. */
interface SourceJson {
  parse(
    text: string,
    reviver: (key: string, value: unknown, context: { source?: string }) => unknown,
  ): unknown
  rawJSON(text: string): unknown
}

const sourceJson = JSON as unknown as SourceJson

/** The deepest nesting that `mayBeUnsafe` follows, because `JSON.parse` accepts more than the stack holds. */
const DEPTH_MAX = 100
/** 2^53 has 16 digits, so a number keeps every shorter integer. */
const LONG_INTEGERS = /(?<![\d."])\d{16,}(?![\d."eE])/g
const INTEGER = /^-?\d{16,}$/

/**
 * Like `JSON.parse`, but returns a `bigint` for an integer that a number would print with other digits.
 * @throws SyntaxError
 */
export function parseExactJson(text: string): unknown {
  const parsed: unknown = JSON.parse(text)
  // Each step costs several times more than the one before: the walk, the search of the text, and the reviver.
  if (!mayBeUnsafe(parsed, 0) || text.match(LONG_INTEGERS)?.some(isRounded) !== true) return parsed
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

/** Returns false if a parsed value has no number beyond the safe integers. */
function mayBeUnsafe(value: unknown, depth: number): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER
  if (typeof value !== 'object' || value === null) return false
  if (depth === DEPTH_MAX) return true
  if (Array.isArray(value)) return value.some((item) => mayBeUnsafe(item, depth + 1))
  for (const key in value) if (mayBeUnsafe((value as Record<string, unknown>)[key], depth + 1)) return true
  return false
}

function isRounded(digits: string): boolean {
  return String(Number(digits)) !== digits
}
