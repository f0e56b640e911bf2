import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sluice as command } from '../command.js'
import { cluster, onCleanup, sluice, useClusterPerTest } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { recordWarnings } from './process-warnings.js'

const startCluster = useClusterPerTest({ brokers: 1 })

const isPaused = (topic: string) => sluice.queue(topic).isPaused()

async function startWithPaused(topics: readonly string[]): Promise<void> {
  await startCluster()
  for (const topic of topics) {
    await sluice.queue(topic).create()
    await sluice.queue(topic).pause()
  }
}

/** Starts a worker for `mail` and a new topic `sms`, which has one job. Returns the jobs that have run. */
async function addSms(): Promise<readonly string[]> {
  await sluice.publish('sms', 'sms')
  const ran: string[] = []
  const stop = new AbortController()
  const working = sluice.work({ mail: 1, sms: 1 }, { signal: stop.signal }, ({ text }) => void ran.push(text))
  onCleanup(() => (stop.abort(), working))
  await delay(5000)
  expect([await isPaused('sms'), ran]).toEqual([true, []])
  return ran
}

async function deleteGroup(topic: string): Promise<void> {
  const { consumer_id } = await sluice.request('GET', `/topics/${topic}/groups/workers`)
  await sluice.request('POST', '/consumer/deregister', { topic, consumer_id, force: true })
}

test("a worker's new topic starts paused with a warning, and runs once its source is resumed", async () => {
  await startWithPaused(['mail'])
  const takeWarnings = recordWarnings()
  const ran = await addSms()
  expect(takeWarnings()).toEqual([
    'SLUICE_PAUSE_INHERITED: Group workers starts paused in sms, until it is resumed in mail. To run these jobs now, use queue.resume() or "sluice group resume workers --topic sms".',
  ])
  await sluice.queue('mail').resume()
  await eventually(() => expect(ran).toEqual(['sms']))
})

test.each([
  ['resumed with the CLI', () => command(['group', 'resume', 'workers', '--topic', 'mail'], cluster)],
  ['deleted', () => deleteGroup('mail')],
  ['deleted with its topic', () => sluice.request('DELETE', '/topics/mail')],
  ['replaced', () => sluice.queue('mail', { group: 'next' }).create({ from: { group: 'workers' } })],
])('an inherited pause ends when its source is %s, also after a second inheritance', async (_, end) => {
  await startWithPaused(['mail'])
  await sluice.queue({ mail: 1, sms: 1 }).create()
  await sluice.queue({ sms: 1, push: 1 }).create()
  expect([await isPaused('sms'), await isPaused('push')]).toEqual([true, true])
  await end()
  expect([await isPaused('sms'), await isPaused('push')]).toEqual([false, false])
})

test('an inherited pause outlasts the deletion of one source, but not the resumption of one', async () => {
  await startWithPaused(['mail', 'fax', 'post'])
  await sluice.queue({ mail: 1, fax: 1, post: 1, sms: 1 }).create()
  await deleteGroup('mail')
  expect(await isPaused('sms')).toBe(true)
  await sluice.queue('fax').resume()
  expect([await isPaused('sms'), await isPaused('post')]).toEqual([false, true])
})

test('a pause that was inherited from an inherited pause follows its direct source', async () => {
  await startWithPaused(['mail'])
  for (const [source, added] of [
    ['mail', 'sms'],
    ['sms', 'push'],
    ['mail', 'fax'],
    ['fax', 'post'],
  ] as const)
    await sluice.queue({ [source]: 1, [added]: 1 }).create()
  await sluice.queue('sms').resume()
  await sluice.queue('fax').pause()
  expect(await isPaused('push')).toBe(false)
  await sluice.queue('mail').resume()
  expect(await isPaused('post')).toBe(true)
})

test('an inherited pause ends when the last of 99 sources is resumed', async () => {
  await startCluster()
  const topics = Object.fromEntries(Array.from({ length: 99 }, (_, i) => [`mail-${i}`, 1]))
  await sluice.queue(topics).create()
  await sluice.queue(topics).pause()
  await sluice.queue({ ...topics, sms: 1 }).create()
  expect(await isPaused('sms')).toBe(true)
  await sluice.queue('mail-98').resume()
  expect(await isPaused('sms')).toBe(false)
})

test('a topic that an operator has paused too stays paused when the source is resumed', async () => {
  await startWithPaused(['mail'])
  await sluice.queue({ mail: 1, sms: 1 }).create()
  await sluice.queue('sms').pause()
  await sluice.queue('mail').resume()
  expect(await isPaused('sms')).toBe(true)
})

test('a group that was replaced during its inherited pause does not resume with the source', async () => {
  await startWithPaused(['mail'])
  await sluice.queue({ mail: 1, sms: 1 }).create()
  await sluice.publish('sms', 'sms')
  const [old, next] = [
    await joinGroup(sluice, 'sms'),
    await joinGroup(sluice, 'sms', { group: 'next', start: { group: 'workers' } }),
  ]
  await sluice.queue('mail').resume()
  expect([await old.drain(), await next.drain()]).toEqual([[], [['sms']]])
})
