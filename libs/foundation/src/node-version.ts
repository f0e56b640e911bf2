import process from 'node:process'

const MAJOR_MIN = 26
/** Earlier versions do not mask WebSocket frames natively, and some decompress only the first frame of zstd data. */
const MINOR_MIN = 12

/** True for the versions that `engines` in package.json names. */
export function isSupportedNode(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  return major > MAJOR_MIN || (major === MAJOR_MIN && minor >= MINOR_MIN)
}

/**
 * Exits with an explanation if this Node version is not supported. Call it before importing other modules, because an
 * unsupported Node fails with a syntax error while linking them.
 */
export function requireSupportedNode(): void {
  const { node, bun, deno } = process.versions
  // Bun and Deno report a version of Node that says little about their features.
  if ((bun ?? deno) !== undefined) return
  if (!isSupportedNode(node))
    exitWith(`Sluice requires Node ${MAJOR_MIN}.${MINOR_MIN} or later. ${process.execPath} is Node ${node}.`)
  // Some distributions build Node without it. A broker would then fail only at its first schedule.
  if (!('Temporal' in globalThis))
    exitWith(`Sluice requires Temporal, which ${process.execPath} lacks. Use an official build of Node.`)
}

function exitWith(message: string): never {
  console.error(message)
  process.exit(1)
}
