/** A `time` is in milliseconds since the epoch. A `json` value is a string in a broker's report, and is embedded in a response. */
export type JobFieldType = 'text' | 'count' | 'integer' | 'time' | 'json'

interface Definition {
  /** The name in a broker's `JobReport`. A field without one gets its value from the read manager. */
  readonly key?: string
  readonly type: JobFieldType
  readonly description: string
}

/**
 * The optional fields of a job's status, by their names in the HTTP API. The report's shape, the response's schema and the read
 * manager's view are derived from this table. Brokers of different versions exchange the keys, so never rename one.
 */
const TABLE = {
  key: { key: 'key', type: 'text', description: 'The message key.' },
  progress: { key: 'progress', type: 'json', description: 'The latest progress that the worker reported.' },
  progress_text: { type: 'text', description: 'Like `result_text`, for the progress.' },
  result: {
    key: 'result',
    type: 'json',
    description: 'The result of a completed job. Its numbers have the digits that the worker sent.',
  },
  result_text: {
    type: 'text',
    description:
      'The JSON of the result as a string. Present only if a parser that uses 64-bit floats would change a number, such as 9007199254740993 or 10.50.',
  },
  result_error: {
    key: 'resultError',
    type: 'text',
    description: 'Why the result of a completed job was not stored.',
  },
  error: {
    key: 'error',
    type: 'text',
    description: 'The error of the latest failed attempt, or `expired` after the deadline.',
  },
  last_error: {
    key: 'lastError',
    type: 'text',
    description: 'The error of the latest failed attempt, if the job has expired since.',
  },
  published_at: {
    key: 'timestamp',
    type: 'time',
    description: 'The timestamp of the message, once it is in the topic',
  },
  started_at: {
    key: 'startedAt',
    type: 'time',
    description: 'When the latest attempt started, unless an ack without `results` has ended it',
  },
  finished_at: {
    key: 'finishedAt',
    type: 'time',
    description: 'When the job finished, if its final state is stored',
  },
  stack: {
    type: 'text',
    description:
      'The stack trace of a failed job. Only the status of a single job has it, with the scope `consume` on the dead-letter topic.',
  },
  retry_at: { key: 'retryAt', type: 'time', description: 'When the backoff of a retrying job ends' },
  priority: {
    key: 'priority',
    type: 'integer',
    description: "The job's priority, unless it is 0 or its message was deleted.",
  },
  max_deliveries: {
    key: 'deliveriesMax',
    type: 'count',
    description: "The job's own delivery limit, which overrides the group's.",
  },
  stalls: {
    key: 'stalls',
    type: 'count',
    description: 'In a group with `max_stalls`: how many leases of an unfinished job have expired.',
  },
  expires_at: { key: 'expiresAt', type: 'time', description: 'The deadline for starting the job' },
  deliver_at: { type: 'time', description: 'When a delayed job is due' },
  worker: { key: 'worker', type: 'text', description: 'The worker of the latest attempt.' },
  name: {
    key: 'name',
    type: 'text',
    description: 'Only in a list: up to 256 bytes of the header `name`, or else of the header `type`.',
  },
  dedup_key: { key: 'dedupKey', type: 'text', description: 'Only in a list: the dedup key of the message.' },
  message_preview: {
    key: 'preview',
    type: 'text',
    description: 'Only in a list: the start of the message value, decoded as UTF-8.',
  },
  message_bytes: {
    key: 'sizeBytes',
    type: 'count',
    description: 'Only in a list: the size of the message value.',
  },
} as const satisfies Record<string, Definition>

type Field = keyof typeof TABLE

/** A row of the table. `field` is its name in the HTTP API. */
export type JobField = { [F in Field]: (typeof TABLE)[F] & { readonly field: F } }[Field]
export type ReportedJobField = Extract<JobField, { readonly key: string }>

export const JOB_FIELDS = Object.entries(TABLE).map(([field, row]) => ({ ...row, field }) as JobField)

/** The fields whose values a broker reports. */
export const REPORTED_JOB_FIELDS = JOB_FIELDS.filter((row) => 'key' in row)
