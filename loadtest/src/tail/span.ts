import path from 'node:path'

export const TRACE_DIRECTORY = 'TAIL_TRACE_DIRECTORY'
/** The checkout whose modules the traced process runs. */
export const TRACE_CHECKOUT = 'TAIL_TRACE_CHECKOUT'
/** Other work can cause this, so it is blamed only if nothing else is. */
export const SLOW_WRITE = 'a slow write to the log'

/** Times are in milliseconds on the machine's monotonic clock, which all processes share. */
export interface Period {
  readonly fromMs: number
  readonly toMs: number
}

export interface Span extends Period {
  readonly name: string
}

const ORIGIN_MS = Number(process.hrtime.bigint()) / 1e6 - performance.now()

/** Converts a time from `performance.now()`. */
export function machineMs(processMs = performance.now()): number {
  return ORIGIN_MS + processMs
}

export function traceSocket(directory: string, pid: number): string {
  return path.join(directory, `${pid}.sock`)
}
