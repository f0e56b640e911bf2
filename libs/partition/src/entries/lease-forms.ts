import type { OutcomeSequence } from '@sluice/domain'
import { FAILURE_MARKS } from '../outcomes/failure-marks.js'
import { FINAL_STATES, type OffsetRange } from '../outcomes/outcome-window.js'
import {
  appendOffsets,
  type Field,
  type FieldReader,
  messageFields,
  type Operation,
  optionalFields,
} from './lease-fields.js'

type Kind = Operation['kind']
type OperationOf<Name extends Kind> = Extract<Operation, { readonly kind: Name }>

/** One encoding of an operation. A released form never changes. */
export interface LeaseForm<Written = Operation> {
  readonly opcode: number
  /** Set if the next form that applies to the operation is nested after this one's fields. */
  readonly isPrefix?: true
  /** Returns `undefined` if the form does not apply to the operation. */
  readonly write: (operation: Written) => readonly Field[] | undefined
  /** @param skippedCount the number of offsets that a prefix has skipped */
  readonly read: (reader: FieldReader, consumerId: number, skippedCount: number) => Operation
}

interface DefaultForm<Written> extends LeaseForm<Written> {
  readonly isPrefix?: never
  readonly write: (operation: Written) => readonly Field[]
}

/** The first form that applies is used. */
type Forms<Written> = readonly [...LeaseForm<Written>[], DefaultForm<Written>]

/** The opcodes that can follow `SKIPPING`. */
const MAY_SKIP = new Set([1, 13, 17])

const SKIPPING: LeaseForm<OperationOf<'lease' | 'block'>> = {
  opcode: 90,
  isPrefix: true,
  write({ skips }) {
    if (skips === undefined) return undefined
    const { ranges, knownFrom } = skips
    const distances = ranges.flatMap(([from, to], i) => [from - (ranges[i - 1]?.[1] ?? 0), to - from])
    return [knownFrom, ranges.length, ...distances]
  },
  read(reader, consumerId) {
    const knownFrom = reader.number()
    let end = 0
    const ranges = reader.list((): OffsetRange => [(end += reader.number()), (end += reader.number())])
    const skippedCount = ranges.reduce((sum, [from, to]) => sum + to - from, 0)
    const opcode = reader.u8()
    const operation = reader.operation(opcode, consumerId, skippedCount)
    if (!MAY_SKIP.has(opcode)) return reader.reject(`skips offsets in operation ${opcode}`)
    return Object.assign(operation, { skips: { ranges, knownFrom } })
  },
}

/** The opcodes that can follow `EXEMPTING`. */
const MAY_EXEMPT = new Set([6, 8, 15, 16, 27])

const EXEMPTING: LeaseForm<OperationOf<'set-aside' | 'redrive' | 'end-backoff'>> = {
  opcode: 101,
  isPrefix: true,
  write: ({ ignoresDeadline }) => (ignoresDeadline === true ? [] : undefined),
  read(reader, consumerId) {
    const opcode = reader.u8()
    const operation = reader.operation(opcode, consumerId)
    if (!MAY_EXEMPT.has(opcode)) return reader.reject(`ignores a deadline in operation ${opcode}`)
    return Object.assign(operation, { ignoresDeadline: true } as const)
  },
}

/** Zigzag encoding, which keeps the varint of a small negative priority short. */
const toUnsigned = (priority: number): number => ((priority << 1) ^ (priority >> 31)) >>> 0
const toSigned = (field: number): number => (field >>> 1) ^ -(field & 1)

const PRIORITISING: LeaseForm<OperationOf<'set-aside' | 'redrive'>> = {
  opcode: 111,
  isPrefix: true,
  write: ({ priority }) => (priority === undefined ? undefined : [toUnsigned(priority)]),
  read(reader, consumerId) {
    const priority = toSigned(reader.number())
    const operation = reader.operation(reader.u8(), consumerId)
    if ((operation.kind !== 'set-aside' && operation.kind !== 'redrive') || 'priority' in operation)
      return reader.reject(`has a priority in the operation ${operation.kind}`)
    return Object.assign(operation, { priority })
  },
}

const NAMING_CALL: LeaseForm<OperationOf<'mark-failure' | 'discard-completed'>> = {
  opcode: 119,
  isPrefix: true,
  write: ({ callId }) => (callId === undefined ? undefined : [callId]),
  read(reader, consumerId) {
    const callId = reader.number()
    const operation = reader.operation(reader.u8(), consumerId)
    if (
      (operation.kind !== 'mark-failure' && operation.kind !== 'discard-completed') ||
      'callId' in operation
    )
      return reader.reject(`names a call in the operation ${operation.kind}`)
    return Object.assign(operation, { callId })
  },
}

/** Every opcode of a lease entry, by the kind of operation that it encodes. */
export const LEASE_FORMS: { readonly [Name in Kind]: Forms<OperationOf<Name>> } = {
  lease: [
    {
      opcode: 112,
      isPrefix: true,
      write: ({ limits }) =>
        limits && [
          limits.length,
          ...limits.flatMap(({ from, to, deliveriesMax, stallsMax }) => [
            from,
            to,
            ...optionalFields(deliveriesMax),
            ...optionalFields(stallsMax),
          ]),
        ],
      read(reader, consumerId) {
        const limits = reader.list(() => {
          const [from, to, deliveriesMax, stallsMax] = [
            reader.number(),
            reader.number(),
            reader.optional(),
            reader.optional(),
          ]
          return {
            from,
            to,
            ...(deliveriesMax !== undefined && { deliveriesMax }),
            ...(stallsMax !== undefined && { stallsMax }),
          }
        })
        const lease = reader.operation(reader.u8(), consumerId)
        if (lease.kind !== 'lease' || 'limits' in lease)
          return reader.reject('limits attempts without a lease')
        return Object.assign(lease, { limits })
      },
    },
    {
      opcode: 24,
      isPrefix: true,
      write: ({ worker }) => (worker === undefined ? undefined : [worker]),
      read(reader, consumerId) {
        const worker = reader.text()
        const lease = reader.operation(reader.u8(), consumerId)
        if (lease.kind !== 'lease' || 'worker' in lease)
          return reader.reject('names a worker without a lease')
        return Object.assign(lease, { worker })
      },
    },
    SKIPPING,
    {
      opcode: 9,
      write: (lease) => (lease.isDead === true ? leaseFields(lease) : undefined),
      read: (reader, consumerId) => ({ ...readLease(reader, consumerId), isDead: true }),
    },
    {
      opcode: 19,
      write: (lease) => (lease.isolation === 'required' ? leaseFields(lease) : undefined),
      read: (reader, consumerId) => ({ ...readLease(reader, consumerId), isolation: 'required' }),
    },
    {
      opcode: 20,
      write: (lease) => (lease.isolation === 'waived' ? leaseFields(lease) : undefined),
      read: (reader, consumerId) => ({ ...readLease(reader, consumerId), isolation: 'waived' }),
    },
    {
      opcode: 40,
      write: (lease) => lease.offsets && appendOffsets(leaseFields(lease), lease.from, lease.offsets),
      read(reader, consumerId) {
        const lease = readLease(reader, consumerId)
        return { ...lease, offsets: reader.offsets(lease.from) }
      },
    },
    {
      opcode: 17,
      write: (lease) => lease.keys && [...leaseFields(lease), ...lease.keys],
      read(reader, consumerId, skippedCount) {
        const lease = readLease(reader, consumerId)
        return { ...lease, keys: reader.list(() => reader.number(), lease.to - lease.from - skippedCount) }
      },
    },
    {
      opcode: 5,
      write: (lease) => (lease.key === undefined ? undefined : [...leaseFields(lease), lease.key]),
      read: (reader, consumerId) => ({ ...readLease(reader, consumerId), key: reader.number() }),
    },
    { opcode: 1, write: leaseFields, read: readLease },
  ],
  acknowledge: [
    {
      opcode: 116,
      isPrefix: true,
      write: ({ discardsCompleted }) => (discardsCompleted === true ? [] : undefined),
      read(reader, consumerId) {
        const ack = reader.operation(reader.u8(), consumerId)
        if (ack.kind !== 'acknowledge') return reader.reject('discards jobs without an ack')
        return Object.assign(ack, { discardsCompleted: true } as const)
      },
    },
    {
      opcode: 22,
      write({ logEpoch, finished, messages }) {
        if (finished === undefined) return undefined
        const fields = [...optionalFields(logEpoch), finished.at, finished.jobs.length]
        for (const { offset, timestamp, isError, text } of finished.jobs)
          fields.push(offset, timestamp, Number(isError), text)
        return [...fields, ...messageFields(messages)]
      },
      read(reader, consumerId) {
        const logEpoch = reader.optional()
        const at = reader.number()
        const jobs = reader.list(() => ({
          offset: reader.number(),
          timestamp: reader.number(),
          isError: reader.number() > 0,
          text: reader.text(),
        }))
        const messages = reader.messages()
        const ack = { kind: 'acknowledge', consumerId, messages, finished: { at, jobs } } as const
        return logEpoch === undefined ? ack : { ...ack, logEpoch }
      },
    },
    {
      opcode: 21,
      write: ({ logEpoch, messages }) =>
        logEpoch === undefined ? undefined : [logEpoch, ...messageFields(messages)],
      read: (reader, consumerId) => ({
        kind: 'acknowledge',
        consumerId,
        logEpoch: reader.number(),
        messages: reader.messages(),
      }),
    },
    {
      opcode: 2,
      write: ({ messages }) => messageFields(messages),
      read: (reader, consumerId) => ({ kind: 'acknowledge', consumerId, messages: reader.messages() }),
    },
  ],
  extend: [
    {
      opcode: 50,
      isPrefix: true,
      write: ({ at }) => (at === undefined ? undefined : [at]),
      read(reader, consumerId) {
        const at = reader.number()
        const extension = reader.operation(reader.u8(), consumerId)
        if (extension.kind !== 'extend') return reader.reject('lacks the extension of its cancelled jobs')
        return { ...extension, at }
      },
    },
    {
      opcode: 23,
      write: ({ until, progress, messages }) =>
        progress && [
          until,
          progress.length,
          ...progress.flatMap(({ offset, text }) => [offset, text]),
          ...messageFields(messages),
        ],
      read: (reader, consumerId) => ({
        kind: 'extend',
        consumerId,
        until: reader.number(),
        progress: reader.list(() => ({ offset: reader.number(), text: reader.text() })),
        messages: reader.messages(),
      }),
    },
    {
      opcode: 3,
      write: ({ until, messages }) => [until, ...messageFields(messages)],
      read: (reader, consumerId) => ({
        kind: 'extend',
        consumerId,
        until: reader.number(),
        messages: reader.messages(),
      }),
    },
  ],
  nack: [
    {
      opcode: 121,
      isPrefix: true,
      write: ({ stack }) => (stack === undefined ? undefined : [stack]),
      read(reader, consumerId) {
        const stack = reader.text()
        const nack = reader.operation(reader.u8(), consumerId)
        return nack.kind === 'nack' ? { ...nack, stack } : reader.reject('has a stack without a nack')
      },
    },
    {
      opcode: 4,
      write: ({ until, error, messages }) => [until, error, ...messageFields(messages)],
      read: (reader, consumerId) => ({
        kind: 'nack',
        consumerId,
        until: reader.number(),
        error: reader.text(),
        messages: reader.messages(),
      }),
    },
  ],
  release: [
    {
      opcode: 10,
      write: ({ messages }) => messageFields(messages),
      read: (reader, consumerId) => ({ kind: 'release', consumerId, messages: reader.messages() }),
    },
  ],
  postpone: [
    {
      opcode: 18,
      write: ({ until, messages }) => [until, ...messageFields(messages)],
      read: (reader, consumerId) => ({
        kind: 'postpone',
        consumerId,
        until: reader.number(),
        messages: reader.messages(),
      }),
    },
  ],
  reject: [
    {
      opcode: 11,
      write: ({ error, stack, messages }) => [error, stack, ...messageFields(messages)],
      read: (reader, consumerId) => ({
        kind: 'reject',
        consumerId,
        error: reader.text(),
        stack: reader.text(),
        messages: reader.messages(),
      }),
    },
  ],
  park: [
    {
      opcode: 12,
      write: ({ messages }) => messageFields(messages),
      read: (reader, consumerId) => ({ kind: 'park', consumerId, messages: reader.messages() }),
    },
  ],
  'set-aside': [
    PRIORITISING,
    EXEMPTING,
    {
      opcode: 6,
      write: ({ from, to, key }) => (key === undefined ? undefined : [from, to, key]),
      read: (reader, consumerId) => ({
        kind: 'set-aside',
        consumerId,
        from: reader.number(),
        to: reader.number(),
        key: reader.number(),
      }),
    },
    {
      opcode: 8,
      write: ({ from, to }) => [from, to],
      read: (reader, consumerId) => ({
        kind: 'set-aside',
        consumerId,
        from: reader.number(),
        to: reader.number(),
      }),
    },
  ],
  block: [
    SKIPPING,
    {
      opcode: 13,
      write({ from, to, keys }) {
        const fields: Field[] = [from, to, keys.length]
        for (const { key, offsets } of keys) {
          fields.push(key)
          appendOffsets(fields, from, offsets)
        }
        return fields
      },
      read(reader, consumerId) {
        const [from, to] = [reader.number(), reader.number()]
        const keys = reader.list(() => ({ key: reader.number(), offsets: reader.offsets(from) }))
        return { kind: 'block', consumerId, from, to, keys }
      },
    },
  ],
  prioritise: [
    {
      opcode: 110,
      write: ({ from, to, knownFrom, offsets, priorities }) =>
        appendOffsets([from, to, knownFrom], from, offsets).concat(priorities.map(toUnsigned)),
      read(reader, consumerId) {
        const [from, to, knownFrom] = [reader.number(), reader.number(), reader.number()]
        const offsets = reader.offsets(from)
        const priorities = reader.list(() => toSigned(reader.number()), offsets.length)
        return { kind: 'prioritise', consumerId, from, to, knownFrom, offsets, priorities }
      },
    },
  ],
  expire: [
    {
      opcode: 122,
      isPrefix: true,
      write: ({ keepsErrors }) => (keepsErrors === true ? [] : undefined),
      read(reader, consumerId) {
        const expiry = reader.operation(reader.u8(), consumerId)
        if (expiry.kind !== 'expire') return reader.reject('keeps errors without an expiry')
        return { ...expiry, keepsErrors: true }
      },
    },
    {
      opcode: 100,
      write: ({ from, to, at, knownFrom, keys, offsets }) =>
        appendOffsets([from, to, at, knownFrom, keys.length, ...keys], from, offsets),
      read(reader, consumerId) {
        const [from, to, at, knownFrom] = [reader.number(), reader.number(), reader.number(), reader.number()]
        const keys = reader.list(() => reader.number())
        return { kind: 'expire', consumerId, from, to, at, knownFrom, keys, offsets: reader.offsets(from) }
      },
    },
  ],
  fail: [
    {
      opcode: 120,
      write: ({ from, to }) => [from, to],
      read: (reader, consumerId) => ({
        kind: 'fail',
        consumerId,
        from: reader.number(),
        to: reader.number(),
      }),
    },
  ],
  'report-skipped': [
    {
      opcode: 14,
      write: ({ requestId, attempt }) => [{ requestId }, attempt],
      read: (reader, consumerId) => ({
        kind: 'report-skipped',
        consumerId,
        requestId: reader.requestId(),
        attempt: reader.number(),
      }),
    },
  ],
  redrive: [
    PRIORITISING,
    EXEMPTING,
    {
      opcode: 16,
      write: ({ offset, key }) => (key === undefined ? undefined : [offset, key]),
      read: (reader, consumerId) => ({
        kind: 'redrive',
        consumerId,
        offset: reader.number(),
        key: reader.number(),
      }),
    },
    {
      opcode: 15,
      write: ({ offset }) => [offset],
      read: (reader, consumerId) => ({ kind: 'redrive', consumerId, offset: reader.number() }),
    },
  ],
  forget: [
    {
      opcode: 7,
      write: () => [],
      read: (_, consumerId) => ({ kind: 'forget', consumerId }),
    },
  ],
  track: [
    {
      opcode: 25,
      write: ({ knownFrom }) => [knownFrom],
      read: (reader, consumerId) => ({ kind: 'track', consumerId, knownFrom: reader.number() }),
    },
  ],
  cancel: [
    {
      opcode: 75,
      write({ offset, timestamp, at, earlier }) {
        if (earlier === undefined) return undefined
        const { attempts, startedAt, text, worker, progress } = earlier
        return [offset, timestamp, at, attempts, startedAt, text, worker, progress]
      },
      read(reader, consumerId) {
        const [offset, timestamp, at] = [reader.number(), reader.number(), reader.number()]
        const [attempts, startedAt] = [reader.number(), reader.number()]
        const [text, worker, progress] = [reader.text(), reader.text(), reader.text()]
        const earlier = { attempts, startedAt, text, worker, progress }
        return { kind: 'cancel', consumerId, offset, timestamp, at, earlier }
      },
    },
    {
      opcode: 26,
      write: ({ offset, timestamp, at, key }) => [offset, timestamp, at, ...optionalFields(key)],
      read(reader, consumerId) {
        const [offset, timestamp, at] = [reader.number(), reader.number(), reader.number()]
        const key = reader.optional()
        return { kind: 'cancel', consumerId, offset, timestamp, at, ...(key !== undefined && { key }) }
      },
    },
  ],
  'end-backoff': [
    EXEMPTING,
    {
      opcode: 27,
      write: ({ offset }) => [offset],
      read: (reader, consumerId) => ({ kind: 'end-backoff', consumerId, offset: reader.number() }),
    },
  ],
  // Only stored logs have this operation.
  evict: [
    {
      opcode: 28,
      write: ({ before, bytesMax }) => [before, bytesMax],
      read: (reader, consumerId) => ({
        kind: 'evict',
        consumerId,
        before: reader.number(),
        bytesMax: reader.number(),
      }),
    },
  ],
  'open-outcome-log': [
    {
      opcode: 41,
      write: () => [],
      read: (_, consumerId) => ({ kind: 'open-outcome-log', consumerId }),
    },
  ],
  set: [
    {
      opcode: 80,
      write: ({ requestId, offset, clearsCancellations = false, gaps }) =>
        gaps && [
          { requestId },
          offset,
          Number(clearsCancellations),
          gaps.length,
          ...gaps.flatMap(([from, to]) => [from, to - from]),
        ],
      read(reader, consumerId) {
        const [requestId, offset, clears] = [reader.requestId(), reader.number(), reader.number()]
        const gaps = reader.list((): OffsetRange => {
          const from = reader.number()
          return [from, from + reader.number()]
        })
        const seek = { kind: 'set', consumerId, requestId, offset, forwardOnly: false, gaps } as const
        return clears > 0 ? { ...seek, clearsCancellations: true } : seek
      },
    },
    {
      opcode: 42,
      write: ({ requestId, offset }) => [{ requestId }, offset],
      read(reader, consumerId) {
        const [requestId, offset] = [reader.requestId(), reader.number()]
        return { kind: 'set', consumerId, requestId, offset, forwardOnly: false, clearsCancellations: true }
      },
    },
  ],
  'expire-outcomes': [
    {
      opcode: 43,
      write: ({ state, before }) => [FINAL_STATES.indexOf(state), before],
      read: (reader, consumerId) => ({
        kind: 'expire-outcomes',
        consumerId,
        state: FINAL_STATES[reader.number()] ?? reader.reject('expires outcomes of an unknown state'),
        before: reader.number() as OutcomeSequence,
      }),
    },
  ],
  // Only stored logs have this operation.
  'drop-outcome': [
    {
      opcode: 44,
      write: ({ offset }) => [offset],
      read: (reader, consumerId) => ({ kind: 'drop-outcome', consumerId, offset: reader.number() }),
    },
  ],
  'mark-failure': [
    NAMING_CALL,
    {
      opcode: 124,
      write: ({ offset, mark }) => [offset, FAILURE_MARKS.indexOf(mark)],
      read: (reader, consumerId) => ({
        kind: 'mark-failure',
        consumerId,
        offset: reader.number(),
        mark: FAILURE_MARKS[reader.number()] ?? reader.reject('has an unknown mark'),
      }),
    },
  ],
  'discard-completed': [
    NAMING_CALL,
    {
      opcode: 117,
      write: ({ offset, hasOutcome }) => [offset, Number(hasOutcome)],
      read: (reader, consumerId) => ({
        kind: 'discard-completed',
        consumerId,
        offset: reader.number(),
        hasOutcome: reader.number() > 0,
      }),
    },
  ],
  'inherit-marks': [
    {
      opcode: 118,
      isPrefix: true,
      write: ({ pages }) =>
        pages.some(({ runEnd }) => runEnd !== undefined)
          ? [pages.length, ...pages.map(({ runEnd = 0 }) => runEnd)]
          : undefined,
      read(reader, consumerId) {
        const runEnds = reader.list(() => reader.number())
        const marks = reader.operation(reader.u8(), consumerId)
        if (marks.kind !== 'inherit-marks' || marks.pages.length !== runEnds.length)
          return reader.reject('has runs without their pages')
        const pages = marks.pages.map((page, i) =>
          runEnds[i] === 0 ? page : { ...page, runEnd: runEnds[i]! },
        )
        return { ...marks, pages }
      },
    },
    {
      opcode: 125,
      write: ({ pages }) => [
        pages.length,
        ...pages.flatMap(({ from, discarded, dropped, claimed }) => [
          from,
          discarded >>> 0,
          dropped >>> 0,
          claimed >>> 0,
        ]),
      ],
      read(reader, consumerId) {
        const bits = (): number => reader.number() | 0
        const pages = reader.list(() => ({
          from: reader.number(),
          discarded: bits(),
          dropped: bits(),
          claimed: bits(),
        }))
        return { kind: 'inherit-marks', consumerId, pages }
      },
    },
  ],
  'forget-marks': [
    {
      opcode: 126,
      write: ({ before }) => [before],
      read: (reader, consumerId) => ({ kind: 'forget-marks', consumerId, before: reader.number() }),
    },
  ],
  'restore-failure': [
    {
      opcode: 123,
      isPrefix: true,
      write: ({ lastError }) => (lastError === undefined ? undefined : [lastError]),
      read(reader, consumerId) {
        const lastError = reader.text()
        const failure = reader.operation(reader.u8(), consumerId)
        if (failure.kind !== 'restore-failure') return reader.reject('has a last error without a failure')
        return { ...failure, lastError }
      },
    },
    {
      opcode: 60,
      write: ({ offset, at, timestamp, attempts, startedAt, text }) => [
        offset,
        at,
        timestamp,
        attempts,
        startedAt,
        text,
      ],
      read: (reader, consumerId) => ({
        kind: 'restore-failure',
        consumerId,
        offset: reader.number(),
        at: reader.number(),
        timestamp: reader.number(),
        attempts: reader.number(),
        startedAt: reader.number(),
        text: reader.text(),
      }),
    },
  ],
  'forget-cancelled': [
    {
      opcode: 45,
      write: ({ before }) => [before],
      read: (reader, consumerId) => ({ kind: 'forget-cancelled', consumerId, before: reader.number() }),
    },
  ],
  'forget-revoked': [
    {
      opcode: 81,
      write: ({ at }) => [at],
      read: (reader, consumerId) => ({ kind: 'forget-revoked', consumerId, at: reader.number() }),
    },
  ],
}

function leaseFields(lease: OperationOf<'lease'>): Field[] {
  return [lease, lease.from, lease.to, lease.attempt, lease.at, lease.until]
}

function readLease(reader: FieldReader, consumerId: number): OperationOf<'lease'> {
  return {
    kind: 'lease',
    consumerId,
    requestId: reader.requestId(),
    from: reader.number(),
    to: reader.number(),
    attempt: reader.number(),
    at: reader.number(),
    until: reader.number(),
  }
}
