const UNITS = ['KiB', 'MiB', 'GiB', 'TiB'] as const

/** Formats a size, such as `512 B` or `1.5 GiB`. */
export function bytesText(bytes: number): string {
  if (bytes < 1024) return `${bytes} B`
  const power = Math.min(Math.floor(Math.log2(bytes) / 10), UNITS.length)
  return `${(bytes / 2 ** (10 * power)).toFixed(1)} ${UNITS[power - 1]!}`
}
