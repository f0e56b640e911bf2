const UNITS = ['KiB', 'MiB', 'GiB', 'TiB'] as const

/** Formats a size, such as `512 B` or `1.5 GiB`. */
export function bytesText(bytes: number): string {
  if (bytes < 1024) return `${bytes} B`
  const power = Math.min(Math.floor(Math.log2(bytes) / 10), UNITS.length)
  return `${(bytes / 2 ** (10 * power)).toFixed(1)} ${UNITS[power - 1]!}`
}

/** Formats a duration, such as `0.4 s`, `90 s`, `12 min`, `5 h` or `3 days`. */
export function durationText(ms: number): string {
  const seconds = ms / 1000
  if (seconds < 10) return `${Number(seconds.toFixed(1))} s`
  if (seconds < 120) return `${Math.round(seconds)} s`
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`
  if (seconds < 172_800) return `${Math.round(seconds / 3600)} h`
  return `${Math.round(seconds / 86_400)} days`
}

/** Formats a count with its noun, such as `1 replica` or `3 replicas`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
