import { type Job, JobError, type JobState, type JobStatus } from '@sluice/client'
import { hasFragileNumbers, RawJson } from '@sluice/foundation'
import { printable } from '../../../terminal/printable.js'
import type { MessageContext } from '../message-context.js'

export type AwaitedJob = Pick<JobStatus, 'state' | 'result' | 'resultError' | 'error'>

/** The exit codes of a command whose requests succeeded, but whose job is not in the state that the user asked for. */
export const EXIT = { otherState: 2, unknown: 3, unfinished: 4 } as const

const FINAL_STATES: readonly JobState[] = ['completed', 'failed', 'cancelled']

export function exitCodeOf(state: JobState): number {
  if (state === 'unknown') return EXIT.unknown
  return FINAL_STATES.includes(state) ? EXIT.otherState : EXIT.unfinished
}

/** Waits until a job has finished. After the timeout, it returns the current state. */
export async function outcomeOf(job: Job, timeoutMs: number | undefined): Promise<AwaitedJob> {
  try {
    const text = await job.resultText({ timeoutMs })
    if (text === undefined) return { state: 'completed' }
    return { state: 'completed', result: hasFragileNumbers(text) ? new RawJson(text) : JSON.parse(text) }
  } catch (error) {
    if (!(error instanceof JobError)) throw error
    return error.job ?? job.status()
  }
}

/** Describes an outcome, to follow "the job". */
export function outcomeText({ state, error, resultError }: AwaitedJob): string {
  if (state === 'unknown')
    return "does not exist, its group's filter skips it, or its outcome is no longer stored"
  if (state === 'cancelled') return 'was cancelled'
  if (state === 'failed') return error === undefined ? 'has failed' : `has failed: ${error}`
  if (state !== 'completed') return `is still ${state}`
  return resultError === undefined ? 'has completed' : `has completed without its result: ${resultError}`
}

export function fail({ notes, process }: MessageContext, exitCode: number, reason: string): void {
  notes.failure(printable(reason))
  process.exitCode = exitCode
}
