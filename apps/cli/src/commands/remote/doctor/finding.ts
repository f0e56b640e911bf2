/** What `sluice doctor` looks at, in the order in which it tells. */
export const CHECKS = [
  'clock',
  'disk',
  'database',
  'versions',
  'ports',
  'open-files',
  'peers',
  'clusters',
] as const
export type CheckName = (typeof CHECKS)[number]

/** What `sluice doctor` can find. Codes are public API: never renamed, never reused. */
type FindingCode =
  | 'clock-skew'
  | 'disk-full'
  | 'disk-slow'
  | 'disk-unusable'
  | 'database-login'
  | 'database-unreachable'
  | 'database-unsafe'
  | 'database-old'
  | 'database-failing'
  | 'versions-differ'
  | 'port-in-use'
  | 'port-refused'
  | 'open-files-low'
  | 'broker-missing'
  | 'process-missing'
  | 'cluster-down'
  | 'cluster-unreachable'
  | 'cluster-not-ready'
  | 'clusters-mixed'

export interface Finding {
  readonly code: FindingCode
  /** What is at fault: `broker/2`, a path, an address. */
  readonly subject: string
  /** A sentence that says what is wrong. */
  readonly problem: string
  /** A sentence that says what to do. */
  readonly remedy: string
}

export interface CheckResult {
  readonly findings: readonly Finding[]
  /** What is well, for people, or why there was nothing to look at; the end of a line. */
  readonly summary: string
  /** There was nothing to look at. */
  readonly isSkipped?: boolean
  /** What could not be looked at, in sentences. */
  readonly unchecked?: readonly string[]
}
