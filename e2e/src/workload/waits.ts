/** One thing that a client waits for. Times are milliseconds on the monotonic clock. */
export interface Wait {
  /** When the message was sent, or when it became due. */
  readonly fromMs: number
  /** The latest time at which it may have become due, if the client cannot know exactly. */
  latestMs?: number
  doneMs?: number
}

export interface Series {
  readonly name: string
  readonly waits: Wait[]
  /** True if the waits are for timers, whose latency depends on their phase. */
  readonly isTimer?: true
}
