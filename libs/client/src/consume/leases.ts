import type { ClusterCalls } from '../calls/cluster-calls.js'
import { SluiceError } from '../sluice-error.js'

export interface ConsumerIdentity {
  readonly consumer_id: number
  readonly topic_name: string
  /** Only where each partition belongs to one member. */
  readonly member?: string
}

export interface LeasesParts {
  readonly calls: ClusterCalls
  readonly consumer: ConsumerIdentity
  readonly leaseMs: number
  /** How long a call is repeated, milliseconds. */
  readonly timeoutMs: number
  /** Told when the cluster does not know that messages are done: they come again. */
  readonly onLost: (error: SluiceError) => void
}

/** The API takes so many in one call. */
const IDS_MAX = 10_000

/** The messages that this program was given by a group, until it has said what became of each. */
export class Leases {
  readonly #parts: LeasesParts
  /** The monotonic time until which each message is this program's, by its `ack_id`. */
  readonly #held = new Map<string, number>()
  readonly #extending: NodeJS.Timeout
  readonly #settling = new Set<Promise<void>>()
  #done: string[] = []
  #isTelling = false

  constructor(parts: LeasesParts) {
    this.#parts = parts
    this.#extending = setInterval(() => void this.#extend(), parts.leaseMs / 3)
    this.#extending.unref()
  }

  /** A message that has just arrived. */
  add(ackId: string): void {
    this.#held.set(ackId, performance.now() + this.#parts.leaseMs)
  }

  /** False when others may have the message by now. */
  isHeld(ackId: string): boolean {
    return (this.#held.get(ackId) ?? 0) > performance.now()
  }

  /** To be called once for a message. Those that are done while the cluster is being told of others travel together. */
  done(ackId: string): void {
    if (!this.#held.delete(ackId)) {
      this.#parts.onLost(expired())
      return
    }
    this.#done.push(ackId)
    if (this.#isTelling) return
    this.#isTelling = true
    this.#track(this.#tell())
  }

  /** @param error what went wrong; it is kept with the message */
  giveBack(ackIds: readonly string[], error: string | undefined): void {
    const held = ackIds.filter((ackId) => this.#held.delete(ackId))
    // Messages that nobody has begun with need not rest.
    // The cluster rejects half a character, which a message has that quotes a sliced string.
    const details = error === undefined ? { delay_ms: 0 } : { error: error.toWellFormed() }
    if (held.length > 0) this.#track(this.#settle('consumer/nack', held, details))
  }

  /** Resolves once the cluster knows everything. */
  async close(): Promise<void> {
    clearInterval(this.#extending)
    while (this.#settling.size > 0) await Promise.all(this.#settling)
  }

  #track(settling: Promise<void>): void {
    this.#settling.add(settling)
    void settling.then(() => this.#settling.delete(settling))
  }

  async #tell(): Promise<void> {
    await new Promise((resolve) => setImmediate(resolve))
    while (this.#done.length > 0) await this.#settle('consumer/ack', this.#done.splice(0, IDS_MAX))
    this.#isTelling = false
  }

  async #extend(): Promise<void> {
    const { leaseMs } = this.#parts
    const ackIds = [...this.#held.keys()]
    for (let at = 0; at < ackIds.length; at += IDS_MAX) {
      const some = ackIds.slice(at, at + IDS_MAX)
      const askedAt = performance.now()
      await this.#settle(
        'consumer/extend',
        some,
        { lease_ms: leaseMs, member: this.#parts.consumer.member },
        (expired) => {
          for (const ackId of some)
            if (expired.has(ackId)) this.#held.delete(ackId)
            else if (this.#held.has(ackId)) this.#held.set(ackId, askedAt + leaseMs)
        },
      )
    }
  }

  /** Never throws. @param onTold with those that others have */
  async #settle(
    path: string,
    ackIds: readonly string[],
    details: object = {},
    onTold?: (expired: ReadonlySet<unknown>) => void,
  ): Promise<void> {
    const { calls, consumer, timeoutMs, onLost } = this.#parts
    const { consumer_id, topic_name } = consumer
    const deadline = performance.now() + timeoutMs
    try {
      await calls.post(path, { consumer_id, topic_name, ack_ids: ackIds, ...details }, { deadline })
      onTold?.(new Set())
    } catch (error) {
      if (!(error instanceof SluiceError)) throw error
      if (error.code === 'LEASE_EXPIRED') onTold?.(new Set(error.answer['ack_ids'] as readonly unknown[]))
      // A message that is still being worked on is not lost before its reader says that it is done.
      if (onTold === undefined) onLost(error)
    }
  }
}

function expired(): SluiceError {
  const message = 'the time for a message was over before it was done, and others are given it'
  return new SluiceError('LEASE_EXPIRED', message, { retriable: false, outcome: 'no' })
}
