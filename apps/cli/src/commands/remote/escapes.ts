const ESCAPES: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', '0': '\0', '\\': '\\' }

/** Shells pass `\t` on as it is: takes it, `\n`, `\r`, `\0`, `\\` and `\x1f` for the characters that they name. */
export function unescapeText(text: string): string {
  return text.replace(/\\(?:x([0-9a-fA-F]{2})|([tnr0\\]))/g, (_all, hex: string | undefined, name: string) =>
    hex === undefined ? ESCAPES[name]! : String.fromCharCode(Number.parseInt(hex, 16)),
  )
}

/** C0 without tab and line end, DEL, C1, and characters that turn the direction of the text around them. */
// eslint-disable-next-line no-control-regex -- that is what it is for
const CONTROLS = /[\0-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g

/** Shows characters that would steer a terminal as `\x1b` or `\u202e`. */
export function escapeControls(text: string): string {
  return text.replace(CONTROLS, (character) => {
    const code = character.charCodeAt(0).toString(16)
    return code.length > 2 ? `\\u${code}` : `\\x${code.padStart(2, '0')}`
  })
}
