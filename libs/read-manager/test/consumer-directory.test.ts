import { expect, test } from '@jest/globals'
import { type ConsumerId, toTopicName } from '@sluice/domain'
import { DEFAULT_SETTINGS, MetadataState, parseMetadataCommand } from '@sluice/metadata'
import { ConsumerDirectory } from '../src/consumer-directory.js'

const RETRY = { delayMs: 0, growth: 'fixed', delayMsMax: 1, jitter: false }
const LEASES = { leaseMs: 1000, deliveriesMax: 1, deadLetterTopic: 'failed', retry: RETRY }
const SMS = { consumerId: 2 as ConsumerId, topic: toTopicName('sms'), topicField: 'topic' }

/** Returns a directory whose copy of the metadata has a paused group in `mail`, and an unnamed consumer in `sms`. */
function laggingDirectory(missed: readonly object[]) {
  const state = new MetadataState()
  const apply = (command: object) =>
    state.apply(state.version + 1, parseMetadataCommand({ at: 1, ...command }))
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  apply({ kind: 'bootstrap', clusterId: 'c', brokers, settings: DEFAULT_SETTINGS })
  for (const topic of ['mail', 'sms']) {
    apply({ kind: 'create-topic', topic, partitions: 1 })
    apply({
      kind: 'register-consumer',
      topic,
      start: 'earliest',
      ack: 'each',
      leases: LEASES,
      isEphemeral: true,
    })
  }
  apply({ kind: 'name-consumer', id: 1, topic: 'mail', groupName: 'workers' })
  apply({ kind: 'pause-consumer', id: 1, topic: 'mail', isPaused: true })
  const metadata = {
    state,
    refreshCount: 0,
    refresh() {
      if (metadata.refreshCount++ === 0) for (const command of missed) apply(command)
      return Promise.resolve()
    },
  }
  return { metadata, directory: new ConsumerDirectory(metadata) }
}

test('a read manager that has missed the naming of a group still sees its name and the pause that it inherited', async () => {
  const naming = { kind: 'name-consumer', id: 2, topic: 'sms', groupName: 'workers', otherTopics: ['mail'] }
  const { directory } = laggingDirectory([naming])
  expect(await directory.consumer(SMS)).toMatchObject({ groupName: 'workers', isPaused: true })
})

test('a standalone ephemeral consumer costs only one refresh', async () => {
  const { metadata, directory } = laggingDirectory([])
  for (let count = 0; count < 3; count++) await directory.reader(SMS)
  expect(metadata.refreshCount).toBe(1)
})
