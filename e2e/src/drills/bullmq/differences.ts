import { isDeepStrictEqual } from 'node:util'

const TEXT_LENGTH_MAX = 140

/** Returns one line for each place in which two JSON values differ, with the value of each side under its title. */
export function differencesOf(
  expected: unknown,
  actual: unknown,
  titles: readonly [string, string],
  path = '',
): string[] {
  if (isRecord(expected) && isRecord(actual))
    return Object.keys({ ...expected, ...actual }).flatMap((key) =>
      differencesOf(expected[key], actual[key], titles, path === '' ? key : `${path}.${key}`),
    )
  if (isDeepStrictEqual(expected, actual)) return []
  const line = (place: string, first: unknown, second: unknown): string[] => [
    `${place}: ${titles[0]} ${textOf(first)}, ${titles[1]} ${textOf(second)}`,
  ]
  if (!Array.isArray(expected) || !Array.isArray(actual)) return line(path, expected, actual)
  let start = 0
  while (start < expected.length && isDeepStrictEqual(expected[start], actual[start])) start++
  return line(start === 0 ? path : `${path}, from index ${start}`, expected.slice(start), actual.slice(start))
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function textOf(value: unknown): string {
  const text = value === undefined ? 'none' : JSON.stringify(value)
  return text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}…` : text
}
