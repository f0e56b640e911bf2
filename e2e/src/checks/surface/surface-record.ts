/**
 * The format of `e2e/fixtures/surface.txt`, which has each released name once. A heading such as `# 0.9.0` is followed by the
 * names that this release added, one per line. The oldest release comes first.
 */
const HEADING = '# '

/** Returns the names that a release has: its own, and those of the releases before it. */
export function surfaceOf(record: string, version: string): readonly string[] {
  const lines = record.trimEnd().split('\n')
  const start = lines.indexOf(HEADING + version)
  if (start < 0) throw new Error(`The surface of version ${version} has not been recorded.`)
  const end = lines.findIndex((line, at) => at > start && line.startsWith(HEADING))
  return lines.slice(0, end < 0 ? undefined : end).filter((line) => !line.startsWith(HEADING))
}

/** Returns the record with a section for a new release, which has those of its names that the record lacks. */
export function withRelease(record: string, version: string, names: readonly string[]): string {
  const recorded = new Set(record.split('\n'))
  if (recorded.has(HEADING + version))
    throw new Error(`The surface of version ${version} has already been recorded.`)
  const added = [...new Set(names)].filter((name) => !recorded.has(name)).sort()
  return `${record}${[HEADING + version, ...added].join('\n')}\n`
}
