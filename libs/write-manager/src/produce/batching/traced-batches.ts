import type { PartitionClient } from '@sluice/broker-client'
import type { TraceContext } from '@sluice/contracts'
import { type GroupId, readDedupEntries } from '@sluice/domain'
import type { Tracing } from '@sluice/service'

/** Limits the trace contexts of unsent messages. The oldest, such as those of failed requests, are evicted. */
const MESSAGES_MAX = 10_000

/**
 * Tells partition leaders which of the produced messages belong to distributed traces, so that the leaders can add
 * their own spans.
 */
export class TracedBatches {
  readonly #tracing: Tracing
  readonly #client: Pick<PartitionClient, 'produce' | 'announceTraces'>
  readonly #partitionOf: (groupId: GroupId) => string | undefined
  readonly #traces = new Map<string, TraceContext>()

  constructor(parts: {
    readonly tracing: Tracing
    readonly client: Pick<PartitionClient, 'produce' | 'announceTraces'>
    readonly partitionOf: (groupId: GroupId) => string | undefined
  }) {
    this.#tracing = parts.tracing
    this.#client = parts.client
    this.#partitionOf = parts.partitionOf
  }

  /**
   * Associates the current tracing span with messages that are about to be sent.
   * @param id the idempotency key by which their partition knows the messages
   */
  note(id: string): void {
    const step = this.#tracing.current
    if (step === undefined) return
    this.#traces.set(id, step.context)
    const [oldest] = this.#traces.keys()
    if (this.#traces.size > MESSAGES_MAX) this.#traces.delete(oldest!)
  }

  readonly produce: PartitionClient['produce'] = (groupId, batch, options) => {
    if (this.#traces.size > 0) this.#announce(groupId, batch)
    return this.#client.produce(groupId, batch, options)
  }

  #announce(groupId: GroupId, batch: Uint8Array): void {
    const traces: Record<string, string> = {}
    const states: Record<string, string> = {}
    for (const { id } of readDedupEntries(batch)) {
      const trace = this.#traces.get(id)
      if (trace === undefined) continue
      traces[id] = trace.traceparent
      if (trace.tracestate !== undefined) states[trace.traceparent] = trace.tracestate
      this.#traces.delete(id)
    }
    const partition = this.#partitionOf(groupId)
    if (partition !== undefined && Object.keys(traces).length > 0)
      this.#client.announceTraces(groupId, { partition, traces, states })
  }
}
