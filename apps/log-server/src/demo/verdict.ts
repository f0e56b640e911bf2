/** The crash from which a server never recovered. */
export interface LastCrash {
  /**
   * When the client received the response to `/crash`, in milliseconds on the monotonic clock; `undefined` if the
   * server was up at the end of the demo run.
   */
  readonly crashedAtMs: number | undefined
}

/** A log entry whose write a server acknowledged to the client. */
export interface LoggedEntry {
  readonly text: string
  /** When the client sent the entry's PUT request, in milliseconds on the monotonic clock. */
  readonly sentAtMs: number
  readonly respondedAtMs: number
}

export interface Verdict {
  /** Safety violations: lost, invented, duplicated or reordered entries. */
  readonly faults: readonly string[]
  /**
   * Entries that a server lacks because they were acknowledged to the client after that server's final crash. These are
   * not faults, because a crashed server is not allowed to fetch entries from its peers.
   */
  readonly unavoidableMisses: readonly string[]
}

/** Compares the acknowledged entries with the log file of every server. */
export function judge(
  logged: readonly LoggedEntry[],
  servers: readonly ({ readonly name: string; readonly lines: readonly string[] } & LastCrash)[],
): Verdict {
  const faults: string[] = []
  const unavoidableMisses: string[] = []
  const told = new Map(logged.map((entry) => [entry.text, entry]))
  const longest = servers.reduce<readonly string[]>(
    (best, { lines }) => (lines.length > best.length ? lines : best),
    [],
  )
  for (const { name, lines, crashedAtMs } of servers) {
    const held = new Set(lines)
    if (held.size !== lines.length) faults.push(`${name} has ${lines.length - held.size} duplicate entries`)
    for (const line of held)
      if (!told.has(line)) faults.push(`${name} has the entry ${line}, which was never acknowledged`)
    const differs = lines.findIndex((line, i) => line !== longest[i])
    if (differs >= 0) faults.push(`${name} differs from the longest log at entry ${differs}`)
    for (const entry of logged) {
      if (held.has(entry.text)) continue
      const wasAway = crashedAtMs !== undefined && entry.respondedAtMs > crashedAtMs
      const miss = `${name} lacks ${entry.text}`
      if (wasAway) unavoidableMisses.push(miss)
      else faults.push(miss)
    }
  }
  return { faults, unavoidableMisses }
}
