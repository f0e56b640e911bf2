import { readdir } from 'node:fs/promises'
import path from 'node:path'
import { expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import { acknowledgedInEachDatabase } from '../../../src/checks/databases.js'
import {
  brokerWhere,
  createTopic,
  MESSAGES_PER_REQUEST,
  outgrowLog,
  segmentsOf,
  SMALL_LOG,
} from '../../faults/catch-up.js'
import { cluster, useCluster } from '../fixture.js'

useCluster({ env: SMALL_LOG })

test('a broker that lags behind the truncated log receives a snapshot and all later entries', async () => {
  const calls = 250
  const produce = await createTopic(cluster, 'paused')
  const leader = await cluster.leaderOf('paused.1')
  const absent = brokerWhere(cluster, (id) => id !== leader.id)
  const loggedBefore = cluster.logOf(absent).length
  cluster.service(absent).pause()
  try {
    await outgrowLog(cluster, leader, produce, calls)
    // The entries in flight arrive after the pause, so the truncation must pass them too.
    await until(async () => (await segmentsOf(cluster, leader)).length <= 8, 60_000)
  } finally {
    cluster.service(absent).resume()
  }
  await produce('after')
  const expected = (calls + 2) * MESSAGES_PER_REQUEST
  expect(await acknowledgedInEachDatabase(cluster, ['paused'], expected)).toEqual([
    expected,
    expected,
    expected,
  ])
  expect(cluster.logOf(absent).slice(loggedBefore)).toContain('received a snapshot of a partition')
  await until(
    async () =>
      (await readdir(path.join(cluster.dataDirectory, `broker-${absent.id}`, 'snapshots'))).length === 0,
    60_000,
    () => 'the installed snapshot is still on disk',
  )
  await produce('and on')
  await acknowledgedInEachDatabase(cluster, ['paused'], expected + MESSAGES_PER_REQUEST)
})

test('a broker whose database is emptied, or restored from an old backup, gets every job result back', async () => {
  const sluice = new Sluice(cluster.simulated.url)
  const resultOf = (n: number): string => String(n).padEnd(20_000, '.')
  const finish = async (first: number): Promise<void> => {
    const receipts = await Promise.all(
      Array.from({ length: 100 }, (_, n) => sluice.publish('pages', first + n)),
    )
    await Promise.all(receipts.map((receipt) => sluice.job(receipt).result({ timeoutMs: 60_000 })))
  }
  void sluice.work('pages', { results: true, concurrency: 8 }, (message) => resultOf(message.json<number>()))
  await finish(0)
  const leader = await cluster.leaderOf('pages.1')
  const follower = brokerWhere(cluster, (id) => id !== leader.id)
  const { database } = cluster.simulated.brokers[follower.id - 1]!
  const storedResults = async (): Promise<readonly string[]> => {
    const { groupId } = database.partitions().find(({ topic }) => topic === 'pages')!
    const { partitions, outcomes } = database.stores()
    const { consumerId } = (await partitions.load(groupId))!.cursors[0]!
    const all = {
      groupId,
      consumerId,
      from: 0,
      to: Infinity,
      states: ['completed'],
      bytesMax: Infinity,
    } as const
    return (await outcomes.read(all)).outcomes.map(({ text }) => JSON.parse(text) as string)
  }
  const hasResults = (length: number): Promise<void> =>
    eventually(
      async () =>
        expect((await storedResults()).filter((text, n) => text === resultOf(n)).length).toBe(length),
      60_000,
    )
  await hasResults(100)
  const backup = database.snapshot()
  await finish(100)
  await finish(200)
  await hasResults(300)
  // The broker would only repeat a flush whose commit it has not seen yet.
  await delay(6000)
  for (const lose of [() => database.restore(backup), () => database.empty()]) {
    const loggedBefore = cluster.logOf(follower).length
    lose()
    await hasResults(300)
    await eventually(() =>
      expect(cluster.logOf(follower).slice(loggedBefore)).toContain('restored the partition in the database'),
    )
  }
  await sluice.close()
})
