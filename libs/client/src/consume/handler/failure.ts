import { inspect, types } from 'node:util'

/** `instanceof` would fail in a process that loads both the ES module and the CommonJS build. */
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
  /** The error came from a message's method that rejected its options. */
  readonly isRejectedCall?: boolean
}

const rejectedCalls = new WeakSet<Error>()

export function markRejectedCall(error: unknown): void {
  if (isError(error)) rejectedCalls.add(error)
}

/** Never throws, whatever the handler threw. */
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
  return value instanceof Error || types.isNativeError(value)
}

/** Returns the stack traces of an error, its causes and the members of an `AggregateError`. A long one cannot displace the others. */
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
  // What a short trace leaves of its share goes to the longer ones.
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
  // The message may have changed since the stack was captured.
  return value.stack.includes(value.message) ? value.stack : `${heading}\n${value.stack}`
}

/** A long message leaves half of the space to the stack frames, which are kept or omitted whole. */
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
  // The cluster rejects half a surrogate pair.
  return text.slice(0, lengthMax).toWellFormed()
}
