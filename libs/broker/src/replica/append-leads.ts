import type { BrokerStats } from '@sluice/contracts'
import type { PartitionReplica } from './partition-replica.js'

/** A lead needs no action and can last for months, so health reports only a large one, and only at first. */
const REPORTED = { sizeMsMin: 10_000, ageMsMax: 86_400_000, topicsMax: 100 }

/** Summarizes the partitions whose append time is ahead of the cluster time. */
export class AppendLeads {
  readonly #topics = new Set<string>()
  #sizeMs = 0

  add({ appendLead, clock, info }: PartitionReplica): void {
    if (appendLead === undefined || clock.now() - appendLead.since > REPORTED.ageMsMax) return
    const sizeMs = appendLead.appendTime - appendLead.clusterTime
    if (sizeMs < REPORTED.sizeMsMin) return
    this.#sizeMs = Math.max(this.#sizeMs, sizeMs)
    if (this.#topics.size < REPORTED.topicsMax) this.#topics.add(info.topic)
  }

  get stats(): Pick<BrokerStats, 'appendLead'> {
    return this.#sizeMs === 0 ? {} : { appendLead: { sizeMs: this.#sizeMs, topics: [...this.#topics] } }
  }
}
