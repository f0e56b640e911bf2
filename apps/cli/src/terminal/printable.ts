// eslint-disable-next-line no-control-regex -- these are what is escaped
const UNPRINTABLE = /[\u0000-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g

/**
 * A text that somebody gave, on one line and without effect on a terminal: control characters, and those that turn the
 * direction of what follows, become `\u001b`.
 */
export function printable(text: string): string {
  return text.replace(
    UNPRINTABLE,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/** JSON that means the same, and has no effect on a terminal either. */
export function jsonText(value: unknown, indent = 2): string {
  return JSON.stringify(value, null, indent).split('\n').map(printable).join('\n')
}
