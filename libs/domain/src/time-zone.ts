/** The zones of ICU's `SystemV` folder that have daylight saving time. `Temporal` knows no zone of that folder. */
const SYSTEM_V_ZONES = new Map([
  ['AST4ADT', 'America/Halifax'],
  ['EST5EDT', 'America/New_York'],
  ['CST6CDT', 'America/Chicago'],
  ['MST7MDT', 'America/Denver'],
  ['PST8PDT', 'America/Los_Angeles'],
  ['YST9YDT', 'America/Anchorage'],
])

/** Resolved ids by lower-case name, because creating a formatter is slow. Only valid names are added, which bounds it. */
const resolvedIds = new Map<string, string>()

/**
 * Returns the id under which `Temporal` knows a time zone. `Intl` decides which names are valid, because schedules also have
 * abbreviations such as `BST`, which `Temporal` rejects.
 * @throws RangeError for an unknown time zone
 */
export function timeZoneIdOf(timeZone: string): string {
  const key = timeZone.replace(/[A-Z]/g, (letter) => letter.toLowerCase())
  const id = resolvedIds.get(key) ?? resolve(timeZone)
  resolvedIds.set(key, id)
  return id
}

function resolve(timeZone: string): string {
  const id = new Intl.DateTimeFormat('en', { timeZone }).resolvedOptions().timeZone
  const [, name, hoursBehind] = /^SystemV\/([A-Z]+(\d+)[A-Z]*)$/.exec(id) ?? []
  return name === undefined ? id : (SYSTEM_V_ZONES.get(name) ?? `Etc/GMT+${hoursBehind!}`)
}
