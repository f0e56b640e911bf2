import { describe, expect, test } from '@jest/globals'
import type { WorkOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'

useCluster({ env: { SLUICE_CONSUMER_DEAD_AFTER_MS: '60000' } })

const DEAD_MS = 65_000
const HAS_MEMBERS = { code: 'GROUP_NOT_EMPTY', response: { field: 'force' } }
const NEEDS_START = { code: 'START_REQUIRED', outcome: 'no' }

const join = (topic: string, settings?: object) => joinGroup(sluice, topic, settings)
const deleteGroup = (topic: string, ...flags: string[]) =>
  runSluice(['group', 'delete', 'workers', '--topic', topic, ...flags], cluster)
const replace = (topic: string, group = 'next') =>
  sluice.queue(topic, { group }).create({ from: { group: 'workers' } })

/** Runs a worker for two seconds, and returns the values that it has handled. */
async function handled(topic: string, options: WorkOptions = {}): Promise<string[]> {
  const values: string[] = []
  const stop = new AbortController()
  const work = sluice.work(topic, { ...options, signal: stop.signal }, ({ text }) => void values.push(text))
  await Promise.all([work, delay(2000).then(() => stop.abort())])
  return values
}

async function finishJob(topic: string): Promise<void> {
  await sluice.publish(topic, 'finished')
  expect(await handled(topic)).toEqual(['finished'])
}

describe('a group with active members', () => {
  test("survives one member's deregistration, also between two polls", async () => {
    await finishJob('mails')
    const [leaving, staying] = [await join('mails'), await join('mails')]
    await expect(leaving.send('deregister')).rejects.toMatchObject(HAS_MEMBERS)
    await delay(40_000)
    await expect(leaving.send('deregister')).rejects.toMatchObject(HAS_MEMBERS)
    expect([await staying.take(), await handled('mails')]).toEqual([[], []])
  })

  test('survives a deletion that a returning member overtakes', async () => {
    await finishJob('returning')
    const member = await join('returning')
    await delay(DEAD_MS)
    const deleting = member.send('deregister')
    await Promise.all([
      expect(deleting).rejects.toMatchObject(HAS_MEMBERS),
      delay(100).then(() => member.take()),
    ])
  })

  test('is kept while a silent member holds a lease, and is deleted after that has expired', async () => {
    await sluice.publish('slow', 'running')
    const member = await join('slow', { lease_ms: 2 * DEAD_MS })
    expect(await member.take()).toHaveLength(1)
    await delay(DEAD_MS)
    await expect(member.send('deregister')).rejects.toThrow('it has running jobs')
    const pruning = { type: 'consumer', topic: 'slow', include_groups: true }
    expect(await sluice.request('POST', '/clients/delete', pruning)).toMatchObject({ count: 0 })
    await delay(DEAD_MS)
    await member.send('deregister')
  })

  test('is kept while a long poll waits', async () => {
    await sluice.createTopic('waiting')
    const member = await join('waiting')
    const poll = member.send('consume', { wait_ms: 30_000, max_messages: 1 })
    await delay(1000)
    expect(await deleteGroup('waiting')).toEqual({ code: 1, output: expect.stringContaining('--force') })
    await poll
  })

  test('is deleted by force, and its restarted worker runs nothing again', async () => {
    await finishJob('forced')
    const stopped = sluice.work('forced', () => undefined).catch((error: unknown) => error)
    expect(await deleteGroup('forced')).toMatchObject({ code: 1 })
    expect(await deleteGroup('forced', '--force')).toMatchObject({ code: 0 })
    expect(await stopped).toMatchObject({ code: 'CONSUMER_NOT_FOUND' })
    await expect(handled('forced')).rejects.toMatchObject(NEEDS_START)
  })
})

test('the CLI deletes a group whose worker has just stopped, and the name is then free', async () => {
  await finishJob('stopped')
  expect(await deleteGroup('stopped')).toMatchObject({ code: 0 })
  expect(await handled('stopped')).toEqual(['finished'])
})

test('inactive_ms is rejected with force, and without a group', async () => {
  await sluice.createTopic('invalid')
  const invalid = { code: 'INVALID_REQUEST', response: { field: 'inactive_ms' } }
  const [member, alone] = [await join('invalid'), await join('invalid', { group: undefined })]
  await expect(member.send('deregister', { inactive_ms: 10_000, force: true })).rejects.toMatchObject(invalid)
  await expect(alone.send('deregister', { inactive_ms: 10_000 })).rejects.toMatchObject(invalid)
})

describe('a replaced name', () => {
  test('needs a start until a group has it again, even after its successor is deleted', async () => {
    const topic = 'labels'
    await finishJob(topic)
    await replace(topic)
    expect(await deleteGroup(topic)).toMatchObject({ code: 0 })
    await expect(handled(topic)).rejects.toThrow('was replaced by next')
    expect(await runSluice(['group', 'delete', 'next', '--topic', topic], cluster)).toMatchObject({ code: 0 })
    await expect(handled(topic)).rejects.toMatchObject(NEEDS_START)
    expect(await handled(topic, { from: 'latest' })).toEqual([])
    expect(await handled(topic)).toEqual([])
    expect(await deleteGroup(topic)).toMatchObject({ code: 0 })
    expect(await handled(topic)).toEqual(['finished'])
  })

  test('needs a start after a bulk deletion, and is free in a new topic', async () => {
    const topic = 'pruned'
    await finishJob(topic)
    await replace(topic)
    await delay(DEAD_MS)
    const pruning = { type: 'consumer', topic, include_groups: true }
    expect(await sluice.request('POST', '/clients/delete', pruning)).toMatchObject({ count: 2 })
    await expect(handled(topic)).rejects.toMatchObject(NEEDS_START)
    await sluice.request('DELETE', `/topics/${topic}`)
    expect(await handled(topic)).toEqual([])
  })

  test('is free after the replacement was undone', async () => {
    const topic = 'undone'
    await finishJob(topic)
    await replace(topic)
    expect(
      await runSluice(['group', 'resume', 'workers', '--topic', topic, '--force'], cluster),
    ).toMatchObject({ code: 0 })
    expect(await deleteGroup(topic)).toMatchObject({ code: 0 })
    expect(await handled(topic)).toEqual(['finished'])
  })

  test('keeps a queue from being created in any of its topics', async () => {
    await finishJob('second')
    await replace('second')
    await deleteGroup('second')
    const queue = sluice.queue({ first: 1, second: 1 })
    await expect(queue.create({ ifMissing: true })).rejects.toMatchObject(NEEDS_START)
    await expect(sluice.describeTopic('first')).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
    await queue.create({ from: 'latest' })
    expect(await handled('second')).toEqual([])
  })
})
