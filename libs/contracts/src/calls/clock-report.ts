import { BrokerError } from '@sluice/domain'

/** What a process says of its clock. Times are milliseconds since 1970. */
export interface ClockReport {
  /** By its corrected clock. */
  readonly now: number
  /** False: it knows no NTP server. */
  readonly isCompared: boolean
  /** What is to be added to the clock of its machine. `null`, as below: it was not compared yet. */
  readonly offsetMs: number | null
  readonly roundTripMs: number | null
  readonly server: string | null
  readonly lastSuccess: number | null
  /** Why the newest comparison failed. */
  readonly failure: string | null
  /** Of a read manager: messages that it delivered late to consumers that want the order of time. */
  readonly lateMessages?: number
}

/** A clock beside that of the process that asked. */
export interface ComparedClock extends ClockReport {
  /** How far it is ahead, milliseconds. */
  readonly skewMs: number
}

/** @throws BrokerError BAD_UPSTREAM_ANSWER */
export function parseClockReport(value: unknown): ClockReport {
  const { now, isCompared, offsetMs, roundTripMs, server, lastSuccess, failure, lateMessages } = (
    typeof value === 'object' && value !== null ? value : {}
  ) as Partial<Record<keyof ClockReport, unknown>>
  if (typeof now !== 'number' || typeof isCompared !== 'boolean')
    throw new BrokerError('BAD_UPSTREAM_ANSWER', 'the answer says nothing of a clock')
  return {
    now,
    isCompared,
    offsetMs: numberOrNull(offsetMs),
    roundTripMs: numberOrNull(roundTripMs),
    server: textOrNull(server),
    lastSuccess: numberOrNull(lastSuccess),
    failure: textOrNull(failure),
    ...(typeof lateMessages === 'number' ? { lateMessages } : {}),
  }
}

function numberOrNull(value: unknown): number | null {
  return typeof value === 'number' ? value : null
}

function textOrNull(value: unknown): string | null {
  return typeof value === 'string' ? value : null
}
