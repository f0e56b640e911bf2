import { groupBy } from '../harness/grouping.js'
import { type BackgroundLoad, readMessages } from '../workload/background-load.js'
import type { Contents } from '../workload/history.js'
import { checkConsumers } from './consumers.js'
import { checkCopies } from './copies.js'
import { checkEmptiness } from './emptiness.js'
import { checkResponses } from './everything.js'
import { checkLosses } from './losses.js'
import { checkOrder } from './order.js'
import { checkDense } from './replicas.js'
import { withoutUnconfirmed } from './unconfirmed-responses.js'

export interface LoadVerdict {
  readonly faults: readonly string[]
  readonly storedCount: number
  /** The acknowledged messages that are missing, including permitted losses. */
  readonly lostCount: number
}

/**
 * Stops the load, reads its topic through the API, and runs the chaos suite's checks of producers and consumers.
 * @param acks with `leader`, a message may be lost if only the leader acknowledged it
 */
export async function checkLoad(
  load: BackgroundLoad,
  acks: 'leader' | 'quorum' = 'quorum',
): Promise<LoadVerdict> {
  const isFinished = await load.stop()
  const { api, topic, wrongResponses, balancerCrashesMs } = load
  const consumers = load.consumers.map((consumer) => withoutUnconfirmed(consumer, balancerCrashesMs))
  const stored = await readMessages(api, topic)
  const values = new Set(stored.map(({ value }) => value))
  const lost = new Set(
    load.sent.filter(({ acknowledged, value }) => acknowledged !== undefined && !values.has(value)),
  )
  const sent = load.sent.filter(
    (message) => !(acks === 'leader' && message.acknowledged?.isLeaderOnly === true && lost.has(message)),
  )
  const read = groupBy(stored, ({ partition }) => partition)
  const contents: Contents = { isApiOnly: true, read, replicas: [], metadata: [], topics: [topic] }
  const faults = [
    ...checkLosses(sent, contents),
    ...checkCopies(sent, contents),
    ...[...read].flatMap(([partition, messages]) =>
      checkDense(partition, { name: 'the API', stored: messages, start: 0 }),
    ),
    ...checkOrder(sent),
    ...checkConsumers({ consumers, sent }, contents),
    ...checkEmptiness(consumers, sent),
    ...checkResponses(wrongResponses),
  ].map(({ check, detail }) => `${check}: ${detail}`)
  if (!isFinished) faults.push('recovery: the clients did not finish in time')
  return { faults, storedCount: stored.length, lostCount: lost.size }
}
