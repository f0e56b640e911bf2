import type { ResponseOf } from '@sluice/contracts'
import { request } from '../api.js'

type Step = Partial<ResponseOf<'cancelJobs'> & ResponseOf<'retryJobs'> & ResponseOf<'discardJobs'>>

/** The sum of the responses to a bulk operation so far. */
export interface Tally {
  readonly changed: number
  readonly cancelling: number
  readonly skipped: number
  /** The jobs of a retry's dry run whose deadline has passed. */
  readonly expired: number
  /** The groups that lose the cancelled delayed jobs too. */
  readonly otherGroups: readonly string[]
  readonly next?: string | undefined
  readonly isComplete: boolean
}

export const NO_STEPS: Tally = {
  changed: 0,
  cancelling: 0,
  skipped: 0,
  expired: 0,
  otherGroups: [],
  isComplete: false,
}

/** Continues a bulk operation, and yields the tally after each request. @throws ApiFailure */
export async function* bulkSteps(path: string, fields: object, from: Tally): AsyncGenerator<Tally> {
  for (let tally = from; !tally.isComplete;) {
    const step = await request<Step>('POST', path, { ...fields, after: tally.next })
    tally = {
      changed: tally.changed + (step.cancelled ?? step.retried ?? step.discarded ?? 0),
      cancelling: tally.cancelling + (step.cancelling ?? 0),
      skipped: tally.skipped + (step.skipped ?? 0),
      expired: tally.expired + (step.expired ?? 0),
      otherGroups: [...new Set(tally.otherGroups.concat(step.other_groups ?? []))],
      next: step.next,
      isComplete: step.next === undefined,
    }
    yield tally
  }
}
