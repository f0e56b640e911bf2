import process from 'node:process'

const MAJOR_MIN = 26

/** True for the versions that `engines` in package.json names. */
export function isSupportedNode(version: string): boolean {
  return Number.parseInt(version) >= MAJOR_MIN
}

/**
 * Exits with an explanation if this Node version is not supported. Call it before importing other modules, because an
 * unsupported Node fails with a syntax error while linking them.
 */
export function requireSupportedNode(): void {
  const { node, bun, deno } = process.versions
  // Bun and Deno report a version of Node that says little about their features.
  if (isSupportedNode(node) || (bun ?? deno) !== undefined) return
  console.error(`Sluice requires Node ${MAJOR_MIN} or later. ${process.execPath} is Node ${node}.`)
  process.exit(1)
}
