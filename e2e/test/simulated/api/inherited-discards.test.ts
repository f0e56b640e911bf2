import { describe, expect, test } from '@jest/globals'
import type { BulkDiscardOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sluice as command } from '../command.js'
import { cluster, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { countOf, listed, peek, stateOf } from './queries.js'

const WAIT_MS = 120_000
/** Longer than the mark of a discard outlasts its message. */
const MARKS_FORGOTTEN_MS = 11 * 60_000
const states = ['completed'] as const

useCluster({
  env: { BROKER_RETENTION_CHECK_MS: '1000' },
  client: { timeoutMs: WAIT_MS },
  topics: { prefix: 'inherited', partitions: 1 },
})

type Member = Awaited<ReturnType<typeof joinGroup>>

const join = (settings = {}) =>
  joinGroup(sluice, topic, { deliveries_max: 1, lease_ms: 600_000, ...settings })
const replace = (group: string, settings = {}) => join({ group, start: { group: 'workers' }, ...settings })
const split = () => Promise.all(['a', 'b'].map((key) => replace(key, { filter: { key } })))
const discard = (group: string, options: BulkDiscardOptions) =>
  sluice.queue(topic, { group }).discardJobs(options)

/** Publishes a job for each letter, which is its key. Its dedup key is the letter and its position. */
async function publish(keys: string): Promise<void> {
  await sluice.publishAll(
    topic,
    Array.from(keys, (key, i) => ({ value: key, key, dedupKey: `${key}${i}-${keys.length}` })),
  )
}

/** Finishes all waiting jobs, and returns their ids. */
async function finish(member: Member, route = 'ack', options: object = { results: {} }): Promise<string[]> {
  const jobs = await member.take()
  await member.settle(route, jobs, route === 'ack' ? options : {})
  return jobs.map(({ job_id }) => job_id)
}

async function deleteMessages(): Promise<void> {
  await sluice.alterTopic(topic, { retentionMs: 1000 })
  await eventually(async () => expect(await peek(topic)).toEqual([]), WAIT_MS)
  await sluice.alterTopic(topic, { retentionMs: 86_400_000 })
}

describe('after a split', () => {
  async function inherit(route = 'ack') {
    const old = await join({ order: 'any' })
    await publish('ababab')
    const ids = await finish(old, route)
    return { ids, parts: await split() }
  }

  test('a group counts and discards only the completed jobs that match its filter', async () => {
    await inherit()
    expect((await sluice.countJobs(topic, { group: 'a' })).completed).toEqual({ count: 3, accuracy: 'exact' })
    expect(await discard('a', { states, all: true })).toEqual({ discarded: 3, skipped: 0 })
    expect(await countOf('completed', 'b')).toBe(3)
  })

  test('only the old name discards the completed jobs whose messages no longer show their group', async () => {
    const { ids } = await inherit()
    await deleteMessages()

    for (const options of [{ all: true }, { all: true, dryRun: true }, { all: true, limit: 1 }, { keep: 1 }])
      expect(await discard('a', { states, ...options })).toMatchObject({ discarded: 0, skipped: 6 })
    await expect(sluice.job(ids[1]!, { group: 'a' }).discard({ states })).rejects.toMatchObject({
      code: 'GROUP_MISMATCH',
    })
    expect(await stateOf(ids[1]!, 'b')).toBe('completed')

    expect(await sluice.job(ids[1]!).discard({ states })).toMatchObject({ discarded: true })
    expect(await discard('workers', { states, all: true })).toEqual({ discarded: 5, skipped: 0 })
    expect(await countOf('completed', 'b')).toBe(0)
  })

  test.each([
    ['completed', 'ack'],
    ['failed', 'nack'],
  ] as const)('a count of such %s jobs is an estimate, except under the old name', async (state, route) => {
    await inherit(route)
    await deleteMessages()
    const countIn = async (group: string) => (await sluice.countJobs(topic, { group }))[state]

    expect([(await countIn('a')).accuracy, (await countIn('b')).accuracy]).toEqual(['estimate', 'estimate'])
    expect(await countIn('workers')).toEqual({ count: 6, accuracy: 'exact' })
  })

  test('the dead letters show whose failed jobs a discard by finish time removes', async () => {
    await inherit('nack')
    await deleteMessages()
    expect(await discard('a', { all: true, returnJobs: true })).toMatchObject({ discarded: 3, skipped: 3 })
    expect(await peek(`${topic}.dead`)).toEqual(['b', 'b', 'b'])
  })

  test('a group discards the jobs that it has completed itself, also without their messages', async () => {
    const { parts } = await inherit()
    await publish('aaab')
    for (const part of parts) await finish(part)
    await deleteMessages()
    expect(await discard('a', { states, keep: 1 })).toEqual({ discarded: 2, skipped: 6 })
  })

  test('a count of very many inherited jobs does not claim to be exact, or a lower bound', async () => {
    const old = await join({ order: 'any' })
    for (const [route, keys] of [
      ['ack', 'ab'.repeat(600)],
      ['nack', 'ab'.repeat(601)],
    ] as const) {
      await publish(keys)
      for (let count = 0; count < keys.length;) count += (await finish(old, route)).length
    }
    await split()
    const isTruthful = async (state: 'completed' | 'failed', own: number) => {
      const { count, accuracy } = (await sluice.countJobs(topic, { group: 'a' }))[state]
      return { exact: count === own, at_least: count <= own, estimate: true }[accuracy]
    }

    expect([await isTruthful('completed', 600), await isTruthful('failed', 601)]).toEqual([true, true])
    await deleteMessages()
    expect([await isTruthful('completed', 600), await isTruthful('failed', 601)]).toEqual([true, true])
  })
})

test('a group that has replaced another with the same filter discards its jobs without their messages', async () => {
  const filter = { key: 'a' }
  const old = await join({ filter, order: 'any' })
  await publish('aba')
  await finish(old)
  await replace('new', { filter })
  await deleteMessages()
  expect((await sluice.countJobs(topic, { group: 'new' })).completed).toEqual({ count: 2, accuracy: 'exact' })
  expect(await discard('new', { states, all: true })).toEqual({ discarded: 2, skipped: 0 })
})

describe('a job that a replaced group has finished, and that its successor has run again', () => {
  async function replay(member: Member): Promise<Member> {
    await member.send('seek', { to: 'earliest', clear_cancellations: true })
    return member
  }

  test('stays discarded when its mark is due to be forgotten', async () => {
    const old = await join({ order: 'any' })
    await publish('abcde')
    const jobs = await old.take()
    const ids = jobs.map(({ job_id }) => job_id)
    await old.settle('ack', jobs.slice(2), { results: {} })
    await sluice.job(ids[1]!).cancel()
    await old.settle('nack', jobs.slice(0, 2))
    const successor = await replay(await replace('new', { order: 'any' }))
    const again = await successor.take()
    await successor.settle('ack', again.slice(0, 3), { discard: true })
    await successor.settle('ack', [again[3]!], { results: {} })
    await successor.settle('nack', [again[4]!])
    expect((await discard('new', { states: ['completed', 'failed'], all: true })).discarded).toBe(2)

    await deleteMessages()
    await delay(MARKS_FORGOTTEN_MS)

    expect(await Promise.all(ids.map((id) => stateOf(id, 'new')))).toEqual(ids.map(() => 'unknown'))
    expect([await listed(topic, { group: 'new' }), await countOf('completed', 'new')]).toEqual([[], 0])
  })

  test('stays discarded when that successor is replaced and deleted', async () => {
    const old = await join()
    await publish('a')
    const [id] = await finish(old)
    await finish(await replay(await replace('second')))
    await join({ group: 'third', start: { group: 'second' } })

    await sluice.job(id!, { group: 'third' }).discard({ states })
    expect(await command(['group', 'delete', 'second', '--topic', topic], cluster)).toMatchObject({ code: 0 })

    expect(await stateOf(id!, 'third')).toBe('unknown')
  })
})

describe('a discard of jobs whose messages were deleted', () => {
  const RANKED = [
    ['failed jobs by finish time', 'nack', { order: 'earliest-finished' }],
    ['completed jobs', 'ack', { states }],
  ] as const

  async function finishAndDelete(route: string): Promise<Member> {
    const member = await join({ order: 'any' })
    await publish('ab')
    await finish(member, route)
    await deleteMessages()
    return member
  }

  test.each([['failed jobs', 'nack', {}] as const, ...RANKED])(
    'skips %s in a search, without using up its limit',
    async (_, route, options) => {
      const member = await finishAndDelete(route)
      await publish('a')
      await finish(member, route)
      const search = { ...options, filter: { key: 'a' }, limit: 1 }
      for (const dryRun of [true, false])
        expect(await discard('workers', { ...search, dryRun })).toMatchObject({ discarded: 1, skipped: 2 })
      expect(await discard('workers', { ...options, key: 'a' })).toEqual({ discarded: 0, skipped: 2 })
    },
  )

  test.each(RANKED)('selects %s by a dedup key that still refers to them', async (_, route, options) => {
    await finishAndDelete(route)
    const byKey = { ...options, dedupKey: 'a0-2' }
    expect(await discard('workers', { ...byKey, key: 'b' })).toEqual({ discarded: 0, skipped: 2 })
    expect(await discard('workers', byKey)).toEqual({ discarded: 1, skipped: 1 })
    expect(await Promise.all(['key:a0-2', 'key:b1-2'].map((id) => stateOf({ topic, id })))).toEqual([
      'unknown',
      route === 'ack' ? 'completed' : 'failed',
    ])
  })
})

test('a job that a search cannot judge does not count towards keep', async () => {
  const member = await join({ order: 'any' })
  await publish('b')
  await delay(60_000)
  await publish('aa')
  const [old, ...young] = await member.take()
  await member.settle('ack', young, { results: {} })
  await delay(10)
  await member.settle('ack', [old!], { results: {} })
  await sluice.alterTopic(topic, { retentionMs: 50_000 })
  await eventually(async () => expect(await peek(topic)).toEqual(['a', 'a']), WAIT_MS)

  expect(await discard('workers', { states, key: 'a', keep: 1 })).toEqual({ discarded: 1, skipped: 1 })
})
