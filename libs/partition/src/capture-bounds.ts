/** Limits a comparison of replicas to the rows that none of them may have removed. */
export interface CaptureBounds {
  readonly logStart: number
  /** The dedup keys of the messages before this offset may have expired. */
  readonly keysFrom: number
}
