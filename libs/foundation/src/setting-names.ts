import leven from 'leven'

const SHORT_WORD_LENGTH_MAX = 4

export interface SettingNames {
  readonly known: ReadonlySet<string>
  /** What replaces each name that is no longer a setting. */
  readonly renamed?: ReadonlyMap<string, string>
  /** Former switches whose effect now always applies. */
  readonly alwaysOn?: ReadonlySet<string>
}

/** Says which setting a misspelt or former name stands for. Returns `undefined` for a setting, and for any other name. */
export function nameMistake(name: string, { known, renamed, alwaysOn }: SettingNames): string | undefined {
  if (known.has(name)) return undefined
  const written = name.toUpperCase().replaceAll(/[\s.-]+/g, '_')
  if (alwaysOn?.has(written)) return `${name} is no longer a setting, because it is always on; remove it`
  const meant =
    renamed?.get(written) ??
    [...known]
      .filter((setting) => isNearMiss(written, setting))
      .sort((a, b) => leven(written, a) - leven(written, b))[0]
  return meant && `${name} is not a setting; did you mean ${meant}?`
}

/** Two edits can also add a word, or turn a short one into another, as in SLUICE_URL_2 and SLUICE_TTL. */
function isNearMiss(name: string, setting: string): boolean {
  const distance = leven(name, setting, { maxDistance: 3 })
  if (distance !== 2) return distance < 2
  const lettersOf = (text: string): string => text.split('').sort().join('')
  if (lettersOf(name) === lettersOf(setting)) return true
  const words = name.split('_')
  const changed = setting.split('_').filter((word) => !words.includes(word))
  return changed.join('').length > SHORT_WORD_LENGTH_MAX
}
