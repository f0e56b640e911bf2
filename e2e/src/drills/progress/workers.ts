import type { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { EventStream } from '@sluice/foundation/testing'
import type { Plan } from './plan.js'
import { CONCURRENCY, type Waits } from './waits.js'

export interface WorkerParts {
  readonly sluice: Sluice
  readonly url: string
  readonly plan: Plan
  /** Only Node's worker reads more than the first. */
  readonly topics: readonly [string, ...string[]]
  readonly waits: Waits
}

interface Delivered {
  readonly message: string
  readonly ack_id: string
  readonly last_attempt?: true
  readonly previous_lease_expired?: true
}

const EXTEND_EVERY_MS = 1000
const FIRST_DRAIN_MS = 2000
const BUSY_POLL_MS = 50
const DEFERRING_POLL_MS = 200

/** Runs the plan's worker until its process is killed. */
export async function work(parts: WorkerParts): Promise<void> {
  const { sluice, plan, topics, waits } = parts
  if (plan.worker !== 'node') {
    const member = await Member.join(parts)
    return plan.worker === 'stream' ? readStream(parts, member) : poll(plan, member)
  }
  const options = { concurrency: CONCURRENCY }
  if (plan.method === 'workBatch')
    await sluice.workBatch(topics[0], { ...options, batchSize: 3 }, (batch) =>
      waits.run(batch.map(({ text }) => text)),
    )
  else {
    const source = topics.length === 1 ? topics[0] : Object.fromEntries(topics.map((topic) => [topic, 1]))
    await sluice.work(source, options, ({ text }) => waits.run([text]))
  }
}

/** A group member without a client library, which starts every job at once and extends its lease. */
class Member {
  /** The ack ids of the jobs that are running or being acknowledged. */
  readonly held = new Set<string>()
  readonly consumerId: number
  readonly #parts: WorkerParts

  private constructor(parts: WorkerParts, consumerId: number) {
    this.#parts = parts
    this.consumerId = consumerId
    setInterval(() => {
      if (this.held.size > 0) this.send('extend', { ack_ids: [...this.held] }).catch(() => undefined)
    }, EXTEND_EVERY_MS)
  }

  static async join(parts: WorkerParts): Promise<Member> {
    const body = { topic_name: parts.topics[0], group: 'workers', ack: 'each' }
    const response = await parts.sluice.request('POST', '/consumer/register', body)
    return new Member(parts, response['consumer_id'] as number)
  }

  send(route: string, fields: object): Promise<Record<string, unknown>> {
    const { sluice, topics } = this.#parts
    return sluice.request('POST', `/consumer/${route}`, {
      consumer_id: this.consumerId,
      topic_name: topics[0],
      ...fields,
    })
  }

  async run({ message, ack_id: ackId }: Delivered): Promise<void> {
    this.held.add(ackId)
    await this.#parts.waits.run([message])
    await this.send('ack', { ack_ids: [ackId] })
    this.held.delete(ackId)
  }
}

async function readStream({ url, topics }: WorkerParts, member: Member): Promise<void> {
  const query = `consumer_id=${member.consumerId}&topic_name=${topics[0]}&max_messages=${CONCURRENCY}`
  const stream = await EventStream.open(`${url}/consumer/stream?${query}`)
  for (let next = await stream.next(); next !== undefined; next = await stream.next())
    if (next.event === 'message') void member.run(JSON.parse(next.data) as Delivered)
}

/** Sends one request at a time for the free handlers. It drains for a withheld job, and defers it if that times out. */
async function poll({ worker }: Plan, member: Member): Promise<never> {
  const { held } = member
  let drainMs = FIRST_DRAIN_MS
  let drainsUntil: number | undefined
  let slow: readonly string[] = []
  let isHolding = false
  let promisesStarts = false
  for (;;) {
    if (held.size > 0 && performance.now() >= (drainsUntil ?? Infinity)) {
      slow = [...held]
      drainsUntil = undefined
      drainMs *= 2
    }
    if (held.size >= CONCURRENCY || (held.size > 0 && (isHolding || drainsUntil !== undefined))) {
      await delay(BUSY_POLL_MS)
      continue
    }
    if (drainsUntil !== undefined) drainMs = FIRST_DRAIN_MS
    const defers = slow.some((ackId) => held.has(ackId))
    const response = await member.send('consume', {
      max_messages: CONCURRENCY - held.size,
      wait_ms: 5000,
      has_others: held.size > 0,
      defer_last_attempts: defers,
      share_last_attempts: worker !== 'http',
      starts_at_once: promisesStarts,
    })
    const messages = response['messages'] as readonly Delivered[]
    const hasFragile = worker === 'python' && response['avoid_prefetch'] === true
    const isWithheld = response['last_attempt_waits'] === true && (promisesStarts || !hasFragile)
    promisesStarts ||= hasFragile
    isHolding = messages.some((one) => one.last_attempt && (!hasFragile || one.previous_lease_expired))
    drainsUntil = isWithheld && !defers ? performance.now() + drainMs : undefined
    for (const message of messages) void member.run(message)
    if (isWithheld && defers && messages.length === 0) await delay(DEFERRING_POLL_MS)
  }
}
