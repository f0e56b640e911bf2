import { inspect } from 'node:util'

/**
 * The property that marks an `UnrecoverableError`. `instanceof` would fail in a process that loads both the ES module
 * and the CommonJS build.
 */
const UNRECOVERABLE = Symbol.for('sluice.UnrecoverableError')
/** The cluster stores at most this many characters of an error message and a stack trace. */
const ERROR_LENGTH_MAX = 200
const STACK_LENGTH_MAX = 4000
/** The maximum number of errors in a stack trace, including causes. */
const TRACED_MAX = 12
const OMITTED_FRAMES = '\n    at …'

/** Throw this error from a handler to move the message to the dead-letter topic without further attempts. */
export class UnrecoverableError extends Error {
  override name = 'UnrecoverableError'

  static {
    Object.defineProperty(this.prototype, UNRECOVERABLE, { value: true })
  }
}

export interface Failure {
  readonly error: string
  readonly stack?: string | undefined
  readonly isUnrecoverable?: boolean
  /** Whether a method of a message threw the error because its options were invalid. */
  readonly isRejectedCall?: boolean
}

const rejectedCalls = new WeakSet<Error>()

export function markRejectedCall(error: unknown): void {
  if (isError(error)) rejectedCalls.add(error)
}

/** Converts whatever a handler threw into the failure that its nack reports. It never throws. */
export function failureOf(thrown: unknown): Failure {
  try {
    if (!isError(thrown)) {
      const [error, stack] = [textOf(thrown, ERROR_LENGTH_MAX), stackOf(thrown)]
      return stack === error ? { error } : { error, stack }
    }
    const { message } = thrown
    return {
      error: textOf(message === '' ? thrown.name : message, ERROR_LENGTH_MAX),
      stack: stackOf(thrown),
      isUnrecoverable: UNRECOVERABLE in thrown,
      isRejectedCall: rejectedCalls.has(thrown),
    }
  } catch {
    return { error: 'The handler threw a value that cannot be inspected.' }
  }
}

/** Returns whether a value is an `Error`, including one from another JavaScript realm, as under Jest. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Error.isError(value)
}

/**
 * Returns the stack traces of an error, its causes and the members of an `AggregateError`. Each trace has a share of
 * the length limit, so that a long one cannot displace the others.
 */
function stackOf(thrown: unknown): string {
  const traces: string[] = []
  const seen = new Set<unknown>()
  let isIncomplete = false as boolean
  const add = (label: string, value: unknown): void => {
    if (seen.has(value)) return
    isIncomplete = traces.length === TRACED_MAX
    if (isIncomplete) return
    seen.add(value)
    try {
      traces.push(label + traceOf(value))
      const { cause, errors } = Object(value) as { cause?: unknown; errors?: unknown }
      if (cause !== undefined) add('Caused by: ', cause)
      if (isError(value) && Array.isArray(errors))
        for (const [i, member] of errors.slice(0, TRACED_MAX).entries())
          add(`Error ${i + 1} of ${errors.length}: `, member)
    } catch {
      // A getter has thrown. The other errors are still useful.
    }
  }
  add('', thrown)
  if (isIncomplete) traces.push('Further errors are omitted.')
  // The traces are shortened from the shortest up, so that the longer ones can use the space that a short one leaves.
  let room = STACK_LENGTH_MAX - traces.length
  const shortestFirst = [...traces.keys()].sort((a, b) => traces[a]!.length - traces[b]!.length)
  for (const [rank, i] of shortestFirst.entries()) {
    traces[i] = shortened(traces[i]!, Math.floor(room / (traces.length - rank)))
    room -= traces[i].length
  }
  return traces.join('\n').toWellFormed()
}

function traceOf(value: unknown): string {
  if (!isError(value)) return textOf(value, STACK_LENGTH_MAX)
  const heading = `${value.name}: ${textOf(value.message, STACK_LENGTH_MAX)}`
  if (typeof value.stack !== 'string') return heading
  // The current message is added if the stack lacks it, because the message can change after the stack was captured.
  return value.stack.includes(value.message) ? value.stack : `${heading}\n${value.stack}`
}

/**
 * Cuts a stack trace to a length. A long message is cut to leave half of the space to the frames, and no frame is cut
 * in the middle.
 */
function shortened(trace: string, lengthMax: number): string {
  if (trace.length <= lengthMax) return trace
  const framesAt = trace.indexOf('\n    at ')
  if (framesAt === -1) return `${trace.slice(0, lengthMax - 1)}…`
  const framesLengthMax = Math.max(lengthMax - framesAt, Math.floor(lengthMax / 2))
  let frames = trace.slice(framesAt)
  if (frames.length > framesLengthMax)
    frames =
      frames.slice(0, frames.lastIndexOf('\n', framesLengthMax - OMITTED_FRAMES.length)) + OMITTED_FRAMES
  return trace.slice(0, Math.min(framesAt, lengthMax - frames.length)) + frames
}

function textOf(value: unknown, lengthMax: number): string {
  const text = typeof value === 'string' ? value : inspect(value, { breakLength: Number.POSITIVE_INFINITY })
  // The cut can split a surrogate pair, which the cluster would reject, so a lone half is replaced.
  return text.slice(0, lengthMax).toWellFormed()
}
