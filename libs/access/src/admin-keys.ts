export const ADMIN_KEY_CHARACTERS_MIN = 32

/**
 * Splits a list of admin keys at white space and commas. A key may itself contain commas, so they separate keys only if
 * every part is long enough for one.
 */
export function splitAdminKeys(text: string): readonly string[] {
  return text.split(/,?\s+/).flatMap((word) => {
    const parts = word.split(',')
    return parts.every(({ length }) => length >= ADMIN_KEY_CHARACTERS_MIN) ? parts : [word]
  })
}
