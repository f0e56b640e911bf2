let listener: ((name: string) => void) | undefined

/** Names the operation or task that the thread runs from now on, for the report of a stall. */
export function noteActivity(name: string): void {
  listener?.(name)
}

/** Sets the process's only listener for `noteActivity`, or removes it. */
export function watchActivity(onActivity: typeof listener): void {
  listener = onActivity
}
