import type { Operation } from './api-document.js'
import type { Fields } from './field-maker.js'

/** These operations create what the others need. After `rebalance`, a cancellation would race with its plan. */
const FIRST = ['createTopic', 'registerProducer', 'registerConsumer', 'createAccessKey', 'cancelRebalance']
/** These operations would take or remove what the others need. */
const LAST = [
  'deleteSchedule',
  'stream',
  'addPartition',
  'deregisterProducer',
  'deregisterConsumer',
  'revokeAccessKey',
  'deleteTopic',
]
const SETTLING = ['acknowledge', 'nack', 'release', 'extend']
const CONSUMING = ['consumeByBody', 'consumeByQuery', 'stream']
/** The default group of the job routes. */
const JOB_GROUP = { group: 'workers', ack: 'each', order: 'fair' }

/**
 * Sends the documented example of every operation, with the resources that it needs. Generated requests succeed only by
 * chance, so they would leave some successful responses unchecked.
 * @param send sends an example with some fields replaced, and returns the response body
 */
export async function sendExamples(
  operations: readonly Operation[],
  unreachablePort: number,
  send: (operation: Operation, fields: Fields) => Promise<Fields>,
): Promise<void> {
  const fields: Record<string, unknown> = { topic: 'orders' }
  const replaced: Readonly<Record<string, Fields>> = {
    createTopic: { partitions: 1 },
    acknowledge: { partition: undefined, offset: undefined },
    deregisterConsumer: { force: true },
    addBroker: { port: unreachablePort },
    rebalance: { dry_run: false },
    setMaintenance: { enabled: false },
  }
  const byId = new Map(operations.map((operation) => [operation.operationId, operation]))
  const run = (id: string, more?: Fields): Promise<Fields> =>
    send(byId.get(id)!, { ...fields, ...replaced[id], ...more })
  const others = [...byId.keys()].filter((id) => !FIRST.includes(id) && !LAST.includes(id))
  for (const id of [...FIRST, ...others, ...LAST]) {
    if (id === others[0]) await run('registerConsumer', JOB_GROUP)
    if (CONSUMING.includes(id) || SETTLING.includes(id)) await run('produce')
    if (SETTLING.includes(id)) {
      const messages = (await run('consumeByBody'))['messages'] as readonly Fields[] | undefined
      fields['ack_ids'] = messages?.map((message) => message['ack_id'])
    }
    const response = await run(id)
    for (const name of ['producer_id', 'consumer_id', 'key_id']) fields[name] ??= response[name]
  }
  // Leave a topic with clients, which the first generated requests can refer to.
  fields['topic_name'] = fields['topic'] = 'stock'
  for (const id of ['registerProducer', 'registerConsumer']) await run(id)
  await run('registerConsumer', JOB_GROUP)
}
