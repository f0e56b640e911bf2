import { decodeProduceCall, decodeTracedBatch, RpcMethod } from '@sluice/contracts'
import { readDedupEntries } from '@sluice/domain'
import type { TracedStep, Tracing } from '@sluice/service'

/** Messages that were announced and have not come. The oldest are forgotten. */
const MESSAGES_MAX = 10_000

interface Announced {
  readonly partition: string
  readonly trace: string
}

/** Records how long it takes to store the messages of calls that are traced. */
export class TracedCommits {
  readonly #tracing: Tracing
  readonly #announced = new Map<string, Announced>()

  constructor(tracing: Tracing) {
    this.#tracing = tracing
  }

  /** @param payload of a call TRACED_BATCH */
  announced(payload: Uint8Array): void {
    const { partition, traces } = decodeTracedBatch(payload)
    for (const [id, trace] of Object.entries(traces)) this.#announced.set(id, { partition, trace })
    for (const id of this.#announced.keys()) {
      if (this.#announced.size <= MESSAGES_MAX) return
      this.#announced.delete(id)
    }
  }

  /** Carries out a call, and records it if it stores such messages. */
  async during<T>(method: number, payload: Uint8Array, run: () => Promise<T>): Promise<T> {
    const isProduce = method === RpcMethod.PRODUCE || method === RpcMethod.PRODUCE_TO_LEADER
    const steps = isProduce && this.#announced.size > 0 ? this.#begin(payload) : []
    try {
      const answer = await run()
      for (const step of steps) step.end(200)
      return answer
    } catch (error) {
      for (const step of steps) step.end()
      throw error
    }
  }

  /** One step for each call: the batch is part of all their traces. */
  #begin(payload: Uint8Array): readonly TracedStep[] {
    const calls = new Map<string, string>()
    for (const { id } of readDedupEntries(decodeProduceCall(payload).batch)) {
      const announced = this.#announced.get(id)
      if (announced === undefined) continue
      this.#announced.delete(id)
      calls.set(announced.trace, announced.partition)
    }
    return Array.from(calls).flatMap(([parent, partition]) => {
      const attributes = { 'messaging.destination.partition.id': partition }
      return this.#tracing.begin('commit', { parent, attributes }) ?? []
    })
  }
}
