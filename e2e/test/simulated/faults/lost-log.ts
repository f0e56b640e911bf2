import { readdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { expect } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import { acknowledgedInEachDatabase } from '../../../src/checks/databases.js'
import type { Cluster, ClusterProcess } from '../../../src/harness/cluster.js'

const MESSAGES_PER_REQUEST = 20
/** Shorter than a Raft tick, so that the recovering broker always has a partition that is new. */
const TOPIC_EVERY_MS = 80

interface Status {
  readonly lostLog: { readonly lost: string; readonly groups: number } | null
}

async function statusOf(broker: ClusterProcess): Promise<Status> {
  const response = await fetch(`http://127.0.0.1:${broker.port}/status`)
  return (await response.json()) as Status
}

/** Rewrites the newest segment. `end` is where its records end. */
export async function changeLog(
  directory: string,
  change: (bytes: Buffer, end: number) => Buffer,
): Promise<void> {
  const names = (await readdir(directory)).filter((name) => name.endsWith('.seg')).sort()
  const file = path.join(directory, names.at(-1)!)
  const bytes = await readFile(file)
  let end = bytes.length
  while (end > 0 && bytes[end - 1] === 0) end--
  await writeFile(file, change(bytes, end))
}

/** Creates topics until `stop` aborts, and returns their number. */
async function createTopics(cluster: Cluster, prefix: string, stop: AbortSignal): Promise<number> {
  let count = 0
  for (; !stop.aborted; count++)
    await Promise.all([
      cluster.api.must('POST', '/topics', { topic_name: `${prefix}-${count}` }),
      delay(TOPIC_EVERY_MS),
    ])
  return count
}

/** Damages the log of a new topic's leader while it is down, and expects that broker to recover and to vote again. */
export async function expectRecovery(
  cluster: Cluster,
  topic: string,
  damage: (directory: string) => Promise<void>,
): Promise<void> {
  const brokers = (): readonly ClusterProcess[] => cluster.processes().filter(({ kind }) => kind === 'broker')
  const producer = await cluster.api.registerProducer(topic)
  let sent = 0
  const produce = async (): Promise<void> => {
    await cluster.api.must('POST', '/producer/produce', {
      producer_id: producer,
      topic_name: topic,
      messages: Array.from({ length: MESSAGES_PER_REQUEST }, () => `message ${sent++}`),
    })
  }
  for (let i = 0; i < 40; i++) await produce()
  const damaged = await cluster.leaderOf(`${topic}.1`)
  const loggedBefore = cluster.logOf(damaged).length
  await cluster.whileDown(damaged, async () => {
    await damage(path.join(cluster.dataDirectory, `broker-${damaged.id}`, 'log'))
    for (let i = 0; i < 10; i++) await produce()
  })
  // Partitions created in the meantime have no lost state, and must not keep the broker's recovery from finishing.
  const grown = new AbortController()
  const growing = createTopics(cluster, topic, grown.signal)
  await until(
    async () => (await statusOf(damaged)).lostLog === null,
    60_000,
    () => `the broker has not recovered:\n${cluster.logOf(damaged).slice(-3000)}`,
  ).finally(() => grown.abort())
  expect(await growing).toBeGreaterThan(0)
  const logged = (): string => cluster.logOf(damaged).slice(loggedBefore)
  await eventually(() => {
    expect(logged()).toContain('the write-ahead log has lost durable data')
    expect(logged()).toContain('recovered from the loss of the write-ahead log')
  }, 60_000)
  expect(await acknowledgedInEachDatabase(cluster, [topic], sent)).toEqual([sent, sent, sent])

  // Kill another broker, so that the recovered one's vote and data are needed.
  const leader = await cluster.leaderOf(`${topic}.1`)
  const victim = leader.id === damaged.id ? brokers().find(({ id }) => id !== damaged.id)! : leader
  await cluster.whileDown(victim, produce)
  await until(
    async () => (await statusOf(victim)).lostLog === null && brokers().length === 3,
    60_000,
    () => `${victim.name} is not restarted`,
  )
  expect(await acknowledgedInEachDatabase(cluster, [topic], sent)).toEqual([sent, sent, sent])
}
