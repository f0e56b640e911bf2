import { JobRequests, WATCHED_JOBS_MAX } from '../../jobs/job-requests.js'
import type { JobFields } from '../../jobs/job-status.js'
import type { RequestOptions } from '../../requests/cluster-requests.js'
import { textBody } from '../../requests/request.js'
import { SluiceError } from '../../sluice-error.js'
import type { StandardSchema } from '../../standard-schema.js'
import { recordEffects } from './confirmation.js'
import type { Delivery } from '../held/delivery.js'
import {
  encodeProgress,
  encodeResult,
  type JobValue,
  jsonByAckId,
  RESULT_SCHEMA,
  sendValues,
  unstorable,
} from './job-values.js'
import type { WorkOptions } from '../options.js'
import type { Registration } from '../registration/registration.js'

export interface JobReportOptions extends Pick<WorkOptions, 'results' | 'onError'> {
  readonly [RESULT_SCHEMA]?: StandardSchema | undefined
}

interface JobReportsParts {
  readonly registration: Registration
  readonly options: JobReportOptions
  readonly signal: AbortSignal
  /** Runs a callback of the user. */
  readonly report: (callback: () => void) => void
}

/**
 * The timeout for looking up whether jobs with lost leases were cancelled. Their signals abort only afterwards, with
 * the right reason.
 */
const CANCELLED_CHECK_MS = 1000
const APPLIED_EARLIER = unstorable(
  'the inbox skipped the handler, because an earlier delivery had committed its transaction',
)

/** Sends the results and progress of one consumer's jobs. A value that cannot be stored is reported, and fails no attempt. */
export class JobReports {
  readonly #parts: JobReportsParts
  /**
   * The deliveries for which a progress error has been reported. Each gets one report, because a handler may call
   * `progress()` in a loop.
   */
  readonly #warned = new WeakSet<Delivery>()

  constructor(parts: JobReportsParts) {
    this.#parts = parts
  }

  get areCancellable(): boolean {
    return this.#parts.registration.isGroup
  }

  /** A client for the job API of this consumer's topic and group. Only a consumer with a group may use it. */
  get requests(): JobRequests {
    const { requests, identity, group } = this.#parts.registration
    return new JobRequests(requests, { topic: identity.topic_name, group: group! })
  }

  setResult(delivery: Delivery, value: unknown): void {
    if (delivery.state === 'running')
      delivery.result ??= encodeResult(value, this.#parts.options[RESULT_SCHEMA])
  }

  /** Keeps the return value of a handler, which is the job's result if the worker stores results. */
  returned(delivery: Delivery, value: unknown): void {
    delivery.returned = value
    if (this.#parts.options.results === true) this.setResult(delivery, value)
  }

  /** Records that the inbox acknowledges a message without calling the handler. */
  skipped(delivery: Delivery): void {
    delivery.returned = undefined
    if (this.#parts.options.results === true) delivery.result = APPLIED_EARLIER
  }

  /** Encodes a progress value. It reports an invalid value to `onError`, and returns undefined for it. */
  progressOf(delivery: Delivery, value: unknown): JobValue | undefined {
    const progress = encodeProgress(value)
    if (progress.problem === undefined) return progress
    this.#rejectProgress(delivery, progress.problem)
    return undefined
  }

  /**
   * Sends the acks of deliveries together with their results, or with `discard`. If the cluster rejects a result,
   * that is reported, and the job is still acked.
   */
  ack(
    deliveries: readonly Delivery[],
    fields: { readonly log_epoch?: number | undefined; readonly discard?: true },
    onLost: (error: unknown, part: readonly Delivery[]) => void,
  ): Promise<void> {
    const { registration, signal } = this.#parts
    const post = (part: readonly Delivery[]): Promise<void> =>
      this.#post(
        'ack',
        part,
        { fields, values: resultFields(part) },
        { deadline: performance.now() + registration.timeoutMs, signal },
      )
    for (const delivery of deliveries) this.#reportResult(delivery)
    return sendValues(deliveries, {
      bytesOf: ({ result }) => result?.bytes ?? 0,
      send: post,
      onRejected: (delivery, problem) => {
        delivery.result = unstorable(problem)
        this.#reportResult(delivery)
        return post([delivery]).catch((error: unknown) => onLost(error, [delivery]))
      },
      onError: onLost,
    })
  }

  /** Sends progress in lease extensions, which never shorten a lease. */
  sendProgress(
    progress: ReadonlyMap<Delivery, JobValue>,
    options: RequestOptions,
    onError: (error: unknown, part: readonly Delivery[]) => Promise<void>,
  ): Promise<void> {
    return sendValues([...progress.keys()], {
      bytesOf: (delivery) => progress.get(delivery)!.bytes,
      send: (part) => {
        const values = `,"progress":${jsonByAckId(part, (delivery) => progress.get(delivery)!.json)}`
        return this.#post('extend', part, { fields: {}, values }, options)
      },
      onRejected: (delivery, problem) => this.#rejectProgress(delivery, problem),
      onError,
    })
  }

  /** Returns those of the deliveries whose jobs are known to be cancelled. */
  async findCancelled(deliveries: readonly Delivery[]): Promise<readonly Delivery[]> {
    if (!this.areCancellable) return []
    const options = {
      deadline: performance.now() + CANCELLED_CHECK_MS,
      signal: AbortSignal.timeout(CANCELLED_CHECK_MS),
    }
    const cancelled: Delivery[] = []
    for (const left = new Set(deliveries); left.size > 0;) {
      const part = [...left].slice(0, WATCHED_JOBS_MAX)
      const ids = part.map(({ message }) => ({ id: message.jobId }))
      const changes = await this.requests.watch(ids, options).catch(() => [])
      if (changes.length === 0) break
      for (const { index, job } of changes) {
        left.delete(part[index]!)
        if (job.state === 'cancelling' || job.state === 'cancelled') cancelled.push(part[index]!)
      }
    }
    return cancelled
  }

  /** Returns the status of a delivery's job, or undefined if it cannot be read. */
  statusOf({ message }: Delivery): Promise<JobFields | undefined> {
    const { registration, signal } = this.#parts
    return this.requests
      .status(message.jobId, { deadline: performance.now() + registration.timeoutMs, signal })
      .catch(() => undefined)
  }

  /**
   * Sends an ack or extension for the deliveries. `values` has further fields that are already JSON, each with a comma
   * before it.
   */
  async #post(
    action: string,
    deliveries: readonly Delivery[],
    { fields, values }: { readonly fields: object; readonly values: string },
    options: RequestOptions,
  ): Promise<void> {
    const { requests, identity } = this.#parts.registration
    const json = JSON.stringify({ ack_ids: deliveries.map(({ ackId }) => ackId), ...identity, ...fields })
    const body = textBody(`${json.slice(0, -1)}${values}}`)
    recordEffects(deliveries, await requests.postBody(`consumer/${action}`, body, options))
  }

  #reportResult(delivery: Delivery): void {
    const { result, message } = delivery
    if (result?.problem === undefined || result === APPLIED_EARLIER) return
    const text = `Job ${message.jobId} completes without its result: ${result.problem}`
    this.#report(new SluiceError('INVALID_RESULT', text, { retriable: false, outcome: 'no' }), delivery)
  }

  #rejectProgress(delivery: Delivery, problem: string): void {
    if (this.#warned.has(delivery)) return
    this.#warned.add(delivery)
    const text = `The progress of job ${delivery.message.jobId} is not stored: ${problem}`
    this.#report(new SluiceError('INVALID_PROGRESS', text, { retriable: false, outcome: 'no' }), delivery)
  }

  #report(error: SluiceError, { message }: Delivery): void {
    const { options, report } = this.#parts
    report(() =>
      options.onError ? options.onError(error, message) : console.error(`Sluice: ${error.message}`),
    )
  }
}

function resultFields(deliveries: readonly Delivery[]): string {
  if (deliveries.every(({ result }) => result === undefined)) return ''
  const results = `,"results":${jsonByAckId(deliveries, ({ result }) => result?.json)}`
  const failed = deliveries.filter(({ result }) => result?.problem !== undefined)
  if (failed.length === 0) return results
  return `${results},"result_errors":${jsonByAckId(failed, ({ result }) => JSON.stringify(result!.problem))}`
}
