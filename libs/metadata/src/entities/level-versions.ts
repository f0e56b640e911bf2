/** The release that introduced each feature level, from level 1 on. */
const FIRST_VERSIONS = [
  '0.1.0',
  '0.1.0',
  '0.2.0',
  '0.3.0',
  '0.4.0',
  '0.5.0',
  '0.6.0',
  '0.7.0',
  '0.8.0',
  '0.9.0',
  '0.10.0',
  '0.11.0',
]

/** Returns the oldest release that supports a feature level. */
export function firstVersionOf(level: number): string {
  return FIRST_VERSIONS[Math.min(level, FIRST_VERSIONS.length) - 1]!
}

/** @param version a release such as `0.7.1`. A version that cannot be parsed supports no level. */
export function versionSupports(version: string, level: number): boolean {
  return rankOf(version) >= rankOf(firstVersionOf(level))
}

/** A patch release introduces no level. */
function rankOf(version: string): number {
  const match = /^(\d+)\.(\d+)\./.exec(version)
  return match === null ? -1 : Number(match[1]) * 1_000_000 + Number(match[2])
}
