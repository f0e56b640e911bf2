import { afterEach, expect, test } from '@jest/globals'
import { Sluice, type StandardSchema } from '../src/index.js'
import { failure, placesOf, StubCluster } from './stub-cluster.js'

type Fields = Record<string, unknown>

const ANY: StandardSchema = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } }

let stub: StubCluster
afterEach(() => stub.stop())

test.each<[string, (message: Fields) => boolean, readonly unknown[]]>([
  ['any', () => true, ['', '', '']],
  ['a delayed', (message) => 'delay_ms' in message || 'cron' in message, [null, '', '']],
])(
  'a typed topic falls back to an empty value if the cluster rejects %s tombstone',
  async (_name, rejects, expected) => {
    const stored: unknown[] = []
    stub = await StubCluster.start((request) => {
      const { path, body } = request
      const isProduce = path === '/producer/produce'
      if (!isProduce && !('cron' in body)) return { producer_id: 1 }
      const messages = isProduce ? (body['messages'] as Fields[]) : [body]
      const at = messages.findIndex((message) => 'tombstone' in message && rejects(message))
      if (at !== -1)
        return failure('INVALID_REQUEST', { field: `${isProduce ? `messages[${at}].` : ''}tombstone` })
      stored.push(...messages.map(({ tombstone, message }) => (tombstone === true ? null : message)))
      return isProduce ? placesOf(request) : {}
    })
    const topic = new Sluice(stub.url).topic('t', ANY, { tombstones: true })
    await Promise.all([topic.publish(null, { key: 'a' }), topic.publish(null, { key: 'b', delayMs: 1 })])
    await topic.schedule('s', { cron: '@daily', key: 'c' }, null)
    await expect(topic.publish(null, { key: 'd', delayMs: 1, tombstone: true })).rejects.toThrow(
      'INVALID_REQUEST',
    )
    expect(stored).toEqual(expected)
  },
)
