import type { PartitionClient } from '@sluice/broker-client'
import { type GroupId, readDedupEntries } from '@sluice/domain'
import type { Tracing } from '@sluice/service'

/**
 * The maximum number of traced messages in flight. Above it the oldest are evicted, such as those of failed requests.
 */
const MESSAGES_MAX = 10_000

/** Tells partition leaders which of the messages that they receive are traced. */
export class TracedBatches {
  readonly #tracing: Tracing
  readonly #client: Pick<PartitionClient, 'produce' | 'announceTraces'>
  readonly #partitionOf: (groupId: GroupId) => string | undefined
  readonly #traces = new Map<string, string>()

  constructor(parts: {
    readonly tracing: Tracing
    readonly client: Pick<PartitionClient, 'produce' | 'announceTraces'>
    /** Returns the name of a Raft group's partition. */
    readonly partitionOf: (groupId: GroupId) => string | undefined
  }) {
    this.#tracing = parts.tracing
    this.#client = parts.client
    this.#partitionOf = parts.partitionOf
  }

  /** Associates the current span with messages. @param id the idempotency key by which their partition knows them */
  note(id: string): void {
    const step = this.#tracing.current
    if (step === undefined) return
    this.#traces.set(id, step.traceparent)
    const [oldest] = this.#traces.keys()
    if (this.#traces.size > MESSAGES_MAX) this.#traces.delete(oldest!)
  }

  readonly produce: PartitionClient['produce'] = (groupId, batch, options) => {
    if (this.#traces.size > 0) this.#announce(groupId, batch)
    return this.#client.produce(groupId, batch, options)
  }

  #announce(groupId: GroupId, batch: Uint8Array): void {
    const traces: Record<string, string> = {}
    for (const { id } of readDedupEntries(batch)) {
      const trace = this.#traces.get(id)
      if (trace === undefined) continue
      traces[id] = trace
      this.#traces.delete(id)
    }
    const partition = this.#partitionOf(groupId)
    if (partition !== undefined && Object.keys(traces).length > 0)
      this.#client.announceTraces(groupId, { partition, traces })
  }
}
