import { type ErrorCode, SluiceError } from '@sluice/client'

export function unsupported(feature: string, alternative: string): SluiceError {
  const message = `Sluice does not support ${feature}. ${alternative}`
  return new SluiceError('INVALID_REQUEST', message, { retriable: false, outcome: 'no' })
}

export function noFlows(feature: string): SluiceError {
  return unsupported(`flows (${feature})`, 'Add the next job from the processor, or see the guide to fan-in.')
}

export function codeOf(error: unknown): ErrorCode | undefined {
  return (Object(error) as Partial<SluiceError>).code
}

/** Returns whether a publish was rejected for the size of its message. */
export function isTooLarge(error: unknown): boolean {
  return codeOf(error) === 'MESSAGE_TOO_LARGE' || codeOf(error) === 'PAYLOAD_TOO_LARGE'
}

const MISSING_CODES: readonly unknown[] = [
  'TOPIC_NOT_FOUND',
  'GROUP_NOT_FOUND',
  'CONSUMER_NOT_FOUND',
  'CONSUMER_TOPIC_MISMATCH',
]

/** Returns whether a request has failed because a topic or a group no longer exists. */
export function isMissing(error: unknown): error is SluiceError {
  return MISSING_CODES.includes(codeOf(error))
}

/** Returns a rejection handler that ignores these codes. */
export function ignoring(...codes: readonly ErrorCode[]): (error: unknown) => undefined {
  return (error) => {
    if (!codes.some((code) => code === codeOf(error))) throw error
    return undefined
  }
}

/** Rethrows an error. JOB_SHARED gets other advice, because BullMQ's methods cannot pass `forAllGroups`. */
export function explainSharing(cause: unknown): never {
  if (codeOf(cause) !== 'JOB_SHARED') throw cause
  const { message, outcome } = cause as SluiceError
  const advice = 'BullMQ has no such option, so use sluice.job() or sluice.queue().'
  throw new SluiceError('JOB_SHARED', `${message} ${advice}`, { retriable: false, outcome, cause })
}

// Applications match the messages and codes of the following errors, so they are those of BullMQ.

export function missingJob(id: string, command: string): Error {
  return Object.assign(new Error(`Missing key for job ${id}. ${command}`), { code: -1 })
}

export function missingLock(id: string, command: string): Error {
  return Object.assign(new Error(`Missing lock for job ${id}. ${command}`), { code: -2 })
}

export function notInState(id: string, state: string, command: string): Error {
  return Object.assign(new Error(`Job ${id} is not in the ${state} state. ${command}`), { code: -3 })
}

export function lockMismatch(id: string, command: string): Error {
  return Object.assign(new Error(`Lock mismatch for job ${id}. Cmd ${command} from active`), { code: -6 })
}

export const STALLED_TOO_OFTEN = 'job stalled more than allowable limit'
