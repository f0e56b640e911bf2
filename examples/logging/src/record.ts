import { randomUUID } from 'node:crypto'
import { z } from 'zod'

/** The log levels, from least to most severe. */
const LEVELS = ['debug', 'info', 'warn', 'error'] as const

export interface LogRecord {
  /** A UUID, by which retried records are deduplicated. */
  readonly id: string
  /** The corrected time at which the record was written, in milliseconds since the epoch. */
  readonly timestamp: number
  readonly level: (typeof LEVELS)[number]
  readonly service: string
  readonly message: string
  /** The id of the node that received the record. */
  readonly node: number
  /** The correction that the node added to the submitted timestamp. */
  readonly clock_offset_ms: number
}

const DAY_MS = 86_400_000
/** An earlier timestamp is probably in seconds instead of milliseconds. */
const EARLIEST = Date.UTC(1980, 0)
const LATEST = Date.UTC(2100, 0)

const text = (lengthMax: number): z.ZodType<string> =>
  z
    .string()
    .min(1)
    .max(lengthMax)
    .refine((value) => value.isWellFormed(), 'The string contains an incomplete Unicode character.')

/** Milliseconds since the epoch, or an ISO 8601 time. A time without a zone is read as UTC. */
const time = z
  .union([
    z.number(),
    z.iso
      .datetime({ offset: true, local: true })
      .transform((iso) => Date.parse(/(Z|[+-]\d\d:\d\d)$/.test(iso) ? iso : `${iso}Z`)),
  ])
  .pipe(z.number().min(EARLIEST).max(LATEST))

const sentRecord = z.strictObject({
  id: z
    .uuid()
    .transform((id) => id.toLowerCase())
    .default(() => randomUUID()),
  /** The time on the node's machine, or on another machine whose correction is given in `clock_offset_ms`. */
  timestamp: time.optional(),
  clock_offset_ms: z.number().min(-DAY_MS).max(DAY_MS).optional(),
  level: z.enum(LEVELS).default('info'),
  service: text(200),
  message: text(32_768),
})

/** A record as submitted by a client. */
export type SentRecord = z.output<typeof sentRecord>

/**
 * Also accepts records from clients of the older system, which send the service as `name` and the message as
 * `password`.
 */
const recordOfAnyAge = z.preprocess((fields) => {
  if (typeof fields !== 'object' || fields === null || !('name' in fields)) return fields
  const { name: service, password: message, ...others } = fields as Readonly<Record<string, unknown>>
  return { service, message, ...others }
}, sentRecord)

const recordList = z.array(recordOfAnyAge).min(1).max(1000)

/** Parses a request body with one record or an array of records. @throws z.ZodError */
export function parseRecords(body: unknown): readonly SentRecord[] {
  return Array.isArray(body) ? recordList.parse(body) : [recordOfAnyAge.parse(body)]
}

const filter = z.strictObject({
  /** The minimum level. */
  level: z.enum(LEVELS).default('debug'),
  /** A substring of the service name. */
  service: z.string().max(200).default(''),
  from: z.preprocess(numberOf, time).optional(),
  until: z.preprocess(numberOf, time).optional(),
})

/** The criteria by which a client selects records. */
export type Filter = z.output<typeof filter>

/** Parses a filter from a URL's query parameters. @throws z.ZodError */
export function parseFilter(query: unknown): Filter {
  return filter.parse(query)
}

/** Converts a numeric query parameter to a number. */
function numberOf(value: unknown): unknown {
  return typeof value === 'string' && /^\d+$/.test(value) ? Number(value) : value
}

export function matches({ level, service, from = 0, until = Infinity }: Filter, record: LogRecord): boolean {
  return (
    LEVELS.indexOf(record.level) >= LEVELS.indexOf(level) &&
    record.service.toLowerCase().includes(service.toLowerCase()) &&
    record.timestamp >= from &&
    record.timestamp < until
  )
}

export function isLevel(value: string | undefined): value is LogRecord['level'] {
  return LEVELS.some((level) => level === value)
}
