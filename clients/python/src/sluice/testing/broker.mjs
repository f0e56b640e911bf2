// Runs the test broker of the Node package for _broker.py. Requests and responses are lines of JSON.
import { createInterface } from 'node:readline'

const respond = (id, fields) => process.stdout.write(`${JSON.stringify({ id, ...fields })}\n`)
const { startTestBroker } = await import(process.argv[2])
let broker
const outbox = () => broker[Symbol.for('sluice.testOutbox')]
const actions = {
  async start(options) {
    broker = await startTestBroker(options)
    return broker.url
  },
  drained: ({ topic, group, timeoutMs }) => broker.drained(topic, group, { timeoutMs }),
  relay: ({ rows }) => outbox().relay(rows),
  schema: () => outbox().schema(),
  stop: () => broker?.stop(),
}

for await (const line of createInterface({ input: process.stdin })) {
  const { id, action, ...options } = JSON.parse(line)
  new Promise((resolve) => resolve(actions[action](options))).then(
    (result) => respond(id, { result }),
    ({ code = 'CRASHED', message }) => respond(id, { code, message }),
  )
}
// The test process has ended. The broker cleans up when it loses its parent.
process.exit()
