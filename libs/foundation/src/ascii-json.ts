const NON_ASCII = /[\u0080-\uffff]/g

/** Returns equivalent JSON that has only ASCII characters. */
export function escapeNonAscii(json: string): string {
  return json.replace(NON_ASCII, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
