import { callRpc, RPC, type RpcResponse } from '@sluice/contracts'
import { delay, nextTurn } from '@sluice/foundation'
import { addressText, type BrokerAddress } from './broker-address.js'
import type { BrokerLinks } from './broker-links.js'

/** One broker's view of a Raft group, which may be outdated. */
export type LeaderReport = RpcResponse<'LEADERS'>[number]

type Listener = (report: LeaderReport) => void
/** By Raft group id, with the least recently asked first. */
type Questions = Map<number, Set<Listener>>

/** The pause between a broker's response and the next request to it. */
const ROUND_MS = 200
const TIMEOUT_MS = 2000
/** Further Raft groups take turns, so that a round takes a broker only a few milliseconds. */
const GROUPS_MAX = 4096

/**
 * Asks brokers who leads the partitions for which this process's requests are waiting. Each broker has at most one
 * request in flight, which covers all of its partitions, so a slow broker is asked less often.
 */
export class LeaderInquiries {
  readonly #links: BrokerLinks
  readonly #byBroker = new Map<string, Questions>()

  constructor(links: BrokerLinks) {
    this.#links = links
  }

  /** Calls `listener` whenever one of the brokers names a leader, until the returned function is called. */
  watch(raftGroupId: number, brokers: readonly BrokerAddress[], listener: Listener): () => void {
    const asked = brokers.map((broker) => this.#questionsFor(broker))
    for (const questions of asked) questions.getOrInsertComputed(raftGroupId, () => new Set()).add(listener)
    return () => {
      for (const questions of asked) {
        const listeners = questions.get(raftGroupId)
        listeners?.delete(listener)
        if (listeners?.size === 0) questions.delete(raftGroupId)
      }
    }
  }

  #questionsFor(broker: BrokerAddress): Questions {
    return this.#byBroker.getOrInsertComputed(addressText(broker), () => {
      const questions: Questions = new Map()
      void this.#keepAsking(broker, questions)
      return questions
    })
  }

  async #keepAsking(broker: BrokerAddress, questions: Questions): Promise<void> {
    // Requests that failed together share the first round.
    await nextTurn()
    while (questions.size > 0 && !this.#links.closed) {
      await this.#ask(broker, questions)
      await delay(ROUND_MS)
    }
    this.#byBroker.delete(addressText(broker))
  }

  async #ask(broker: BrokerAddress, questions: Questions): Promise<void> {
    const round = questions.entries().take(GROUPS_MAX).toArray()
    for (const [raftGroupId, listeners] of round) {
      questions.delete(raftGroupId)
      questions.set(raftGroupId, listeners)
    }
    const raftGroupIds = round.map(([raftGroupId]) => raftGroupId)
    const reports = await callRpc(this.#links.to(broker), RPC.LEADERS, raftGroupIds, {
      timeoutMs: TIMEOUT_MS,
    }).catch(() => [])
    for (const [i, report] of reports.entries())
      if (report.leader !== 0) for (const listener of round[i]?.[1] ?? []) listener(report)
  }
}
