import process from 'node:process'

/** True for the versions that `engines` in package.json names. Node 21 and 22.0 lack functions that Sluice calls. */
export function isSupportedNode(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  if (major === 20) return minor >= 19
  return major === 22 ? minor >= 2 : major > 22
}

/**
 * Exits with an explanation if this Node version is not supported. Call it before importing other modules, because an
 * unsupported Node fails with a syntax error while linking them.
 */
export function requireSupportedNode(): void {
  const { node } = process.versions
  if (isSupportedNode(node)) return
  console.error(
    `Sluice requires Node 20.19 or a later 20.x, or Node 22.2 or later. ${process.execPath} is Node ${node}.`,
  )
  process.exit(1)
}
