import { BrokerError } from '@sluice/domain'
import { TurnoverMap } from '@sluice/foundation'

interface Pending<T> {
  readonly term: number
  readonly response: PromiseWithResolvers<T>
}

/**
 * Each proposal settles exactly once: it succeeds when its entry is applied, fails when another entry is applied at its
 * index, or fails with an unknown outcome when leadership is lost first.
 */
export class PendingProposals<T> {
  readonly #byIndex = new TurnoverMap<number, Pending<T>>()

  wait(index: number, term: number): Promise<T> {
    const response = Promise.withResolvers<T>()
    this.#byIndex.set(index, { term, response })
    return response.promise
  }

  applied(index: number, term: number, result: T): void {
    const pending = this.#byIndex.delete(index)
    if (pending === undefined) return
    if (pending.term === term) pending.response.resolve(result)
    else
      pending.response.reject(
        new BrokerError('NOT_LEADER', 'a new leader overwrote the log entry before it was committed', {
          component: 'broker',
          outcome: 'no',
        }),
      )
  }

  leadershipLost(leader: number): void {
    for (const pending of this.#byIndex.values())
      pending.response.reject(
        new BrokerError(
          'NOT_LEADER',
          'this broker lost its Raft leadership during the write, which may or may not have been committed',
          {
            component: 'broker',
            outcome: 'unknown',
            ...(leader > 0 ? { leaderId: leader } : {}),
          },
        ),
      )
    this.#byIndex.clear()
  }
}
