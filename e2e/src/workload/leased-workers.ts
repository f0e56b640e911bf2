import { delay } from '@sluice/foundation'
import { retriableAs } from '../harness/api.js'
import { type GroupClientOptions, JobOperator } from './job-operator.js'
import { newRequestId, untilResponse } from './request-outcome.js'
import type { LeasedDelivery, LeasedHistory, Settlement } from './history.js'

interface LeasedWorkersOptions extends GroupClientOptions {
  readonly deadLetterTopic: string
  readonly consumerId: number
  readonly order: LeasedHistory['order']
  readonly keyConcurrency: number | undefined
  /** Whether to store results, and to read and cancel jobs. The consumer must be the group `name`. */
  readonly hasJobs: boolean
  readonly startsAtOnce?: true | undefined
  readonly leaseMs: number
  readonly poisonEvery: number
  readonly deadLetters: () => ReadonlySet<string>
}

interface Delivered {
  readonly partition: string
  readonly offset: number
  readonly message: string
  readonly ack_id: string
  readonly delivery_count: number
  readonly max_deliveries?: number
}

const WORKERS = 3
const MESSAGES_MAX = 8
const WAIT_MS = 500
/** The pause between requests, so that messages accumulate and one request settles several. */
const PACE_MS = 100
/** The probability that a worker dies before it has settled all messages of a response. */
const DEATH_SHARE = 0.03
/** The probabilities that a processable message is nacked, and that its lease is extended. */
const RETURN_SHARE = 0.02
const EXTEND_SHARE = 0.05
/** The probability that a worker pauses before it settles, so that leases span faults under a bursty load too. */
const PAUSE_SHARE = 0.3
const REST_MS = 200
/** How long workers hold their messages under a concurrency limit, so that a key's leases overlap. */
const HOLD_MS = 150

/**
 * Workers that share a consumer with per-message acknowledgement. Some die while holding messages, and are replaced.
 */
export class LeasedWorkers {
  readonly history: LeasedHistory
  readonly #options: LeasedWorkersOptions
  readonly #done = new Set<string>()
  readonly #operator: JobOperator | undefined
  #isOperating = false

  constructor(options: LeasedWorkersOptions) {
    const { name, topic, deadLetterTopic, order, keyConcurrency, leaseMs } = options
    this.#operator = options.hasJobs ? new JobOperator(options) : undefined
    const jobs = this.#operator?.history
    this.#options = options
    this.history = {
      name,
      topic,
      deadLetterTopic,
      order,
      keyConcurrency,
      jobs,
      leaseMs,
      deliveries: [],
      deaths: 0,
    }
  }

  get doneCount(): number {
    return this.#done.size + (this.#operator?.finishedCount ?? 0)
  }

  /**
   * Works until `drain` has aborted and every message is acknowledged, dead-lettered or cancelled.
   * @param giveUp stops the workers immediately
   */
  async run(drain: AbortSignal, giveUp: AbortSignal): Promise<void> {
    this.#isOperating = true
    const operating = this.#operator?.run(drain, giveUp).finally(() => (this.#isOperating = false))
    await Promise.all([operating, ...Array.from({ length: WORKERS }, () => this.#work(drain, giveUp))])
  }

  async #work(drain: AbortSignal, giveUp: AbortSignal): Promise<void> {
    while (!giveUp.aborted && !(drain.aborted && this.#isThrough())) {
      const deliveries = await this.#take(giveUp)
      if (deliveries === undefined) return
      const { random, pacer, keyConcurrency } = this.#options
      if (keyConcurrency !== undefined && !drain.aborted) await delay(HOLD_MS)
      if (deliveries.length > 0 && random.next() < PAUSE_SHARE) await pacer.pause(0, drain)
      const dies = deliveries.length > 0 && !drain.aborted && random.next() < DEATH_SHARE
      if (dies) this.history.deaths++
      // A dying worker settles only some of its messages. This loop then continues as its replacement.
      await this.#settleAll(dies ? deliveries.slice(0, random.below(deliveries.length)) : deliveries, giveUp)
      await pacer.pause(PACE_MS, drain)
    }
  }

  #isThrough(): boolean {
    if (this.#operator !== undefined) return !this.#isOperating
    const dead = this.#options.deadLetters()
    return this.#options
      .sent()
      .every(
        ({ value, acknowledged }) => acknowledged === undefined || this.#done.has(value) || dead.has(value),
      )
  }

  /** @returns undefined if `giveUp` aborts, or the request fails permanently */
  async #take(giveUp: AbortSignal): Promise<readonly LeasedDelivery[] | undefined> {
    const askedMs = performance.now()
    const headers = retriableAs(newRequestId(this.#options.random))
    const fields = {
      max_messages: MESSAGES_MAX,
      wait_ms: WAIT_MS,
      starts_at_once: this.#options.startsAtOnce,
    }
    const final = await this.#call('/consumer/consume', fields, giveUp, headers)
    if (final?.kind !== 'success') return undefined
    const atMs = performance.now()
    const deliveries = (final.body['messages'] as readonly Delivered[]).map(
      ({ partition, offset, message, ack_id, delivery_count, max_deliveries }): LeasedDelivery => ({
        partition,
        offset,
        value: message,
        ackId: ack_id,
        deliveryCount: delivery_count,
        deliveriesMax: max_deliveries,
        askedMs,
        atMs,
        settlements: [],
      }),
    )
    this.history.deliveries.push(...deliveries)
    return deliveries
  }

  async #settleAll(deliveries: readonly LeasedDelivery[], giveUp: AbortSignal): Promise<void> {
    const { random, poisonEvery } = this.#options
    const failing = deliveries.filter(({ value }) => isPoison(value, poisonEvery))
    const others = deliveries.filter((one) => !failing.includes(one))
    const returned = others.filter(() => random.next() < RETURN_SHARE)
    const slow = others.filter((one) => !returned.includes(one) && random.next() < EXTEND_SHARE)
    const good = others.filter((one) => !returned.includes(one))
    await this.#settle('extended', slow, {}, giveUp)
    await this.#settle('returned', failing, { delay_ms: 0, error: 'cannot be done' }, giveUp)
    const results = this.#operator && Object.fromEntries(good.map(({ ackId }) => [ackId, ackId]))
    await this.#settle('acknowledged', good, { results }, giveUp)
    // Nack these last, which reveals an ack that wrongly covered other messages too.
    await this.#settle('returned', returned, { delay_ms: REST_MS }, giveUp)
  }

  async #settle(
    kind: Settlement['kind'],
    deliveries: readonly LeasedDelivery[],
    fields: object,
    giveUp: AbortSignal,
  ): Promise<void> {
    if (deliveries.length === 0) return
    const startedMs = performance.now()
    const path = { acknowledged: 'ack', extended: 'extend', returned: 'nack' }[kind]
    const ackIds = deliveries.map(({ ackId }) => ackId)
    // Record the settlement first, because the cluster may deliver the next messages before it responds.
    const begun = deliveries.map(({ settlements }) => {
      const open: Settlement = { kind, startedMs, endedMs: Infinity, done: false }
      return settlements.push(open) - 1
    })
    const final = await this.#call(`/consumer/${path}`, { ack_ids: ackIds, ...fields }, giveUp)
    if (final === undefined) return
    const endedMs = performance.now()
    const expired = final.kind === 'refused' ? (final.response.body['ack_ids'] as readonly string[]) : []
    for (const [i, { settlements, ackId, value }] of deliveries.entries()) {
      const done = !expired.includes(ackId)
      settlements[begun[i]!] = { kind, startedMs, endedMs, done }
      if (done && kind === 'acknowledged') this.#done.add(value)
    }
  }

  async #call(
    path: string,
    fields: object,
    giveUp: AbortSignal,
    headers: Readonly<Record<string, string>> = {},
  ): ReturnType<typeof untilResponse> {
    const { api, consumerId, topic, name, onWrongResponse } = this.#options
    const body = { consumer_id: consumerId, topic_name: topic, ...fields }
    const final = await untilResponse(api, path, body, { giveUp, headers })
    if (final?.kind !== 'refused' || final.response.body['code'] === 'LEASE_EXPIRED') return final
    const { response } = final
    onWrongResponse({
      call: `${path} of ${name}`,
      status: response.status,
      body: JSON.stringify(response.body),
      atMs: performance.now(),
    })
    return undefined
  }
}

function isPoison(value: string, every: number): boolean {
  return Number(/#(\d+)/.exec(value)?.[1]) % every === every - 1
}
