import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import type { RunContext } from '../runner.js'
import { catchUpReport } from '../storage/catch-up-report.js'
import { measureCatchUp } from '../storage/catch-up.js'
import { databaseUrl, findCluster, type RunningCluster, sample, type Sample } from '../storage/cluster.js'
import { type FedTopic, withTopic } from '../storage/fed-topic.js'
import { Feed } from '../storage/feed.js'
import { CATCH_UP_RATE, STEADY_RATE } from '../storage/rates.js'
import { readDatabase } from '../storage/read-database.js'

interface Flags {
  readonly dataDir: string
  readonly rate?: number
  readonly messages: number
  readonly messageBytes: number
  readonly batch: number
  readonly partitions: number
  readonly readBack: number
  readonly catchUp?: 'log' | 'snapshot' | true
  readonly missed: number
}

const SAMPLE_MS = 1000
const SETTLE_LIMIT_MS = 120_000

export async function run(flags: Flags, context: RunContext): Promise<boolean> {
  if (flags.catchUp !== undefined) return catchUp(flags, context)
  const cluster = findCluster(flags.dataDir)
  await context.interruptible(withTopic(cluster, flags.partitions, (topic) => report(cluster, topic, flags)))
  return true
}

async function catchUp(flags: Flags, { signal }: RunContext): Promise<boolean> {
  const { rate = CATCH_UP_RATE, batch: batchMessages, messageBytes, partitions, missed } = flags
  print(
    `the broker misses ${missed} messages of ${messageBytes} B in batches of ${batchMessages}, at ${rate} msg/s`,
  )
  let isComplete = true
  const ways = flags.catchUp === true ? (['log', 'snapshot'] as const) : [flags.catchUp!]
  for (const by of ways) {
    const result = await measureCatchUp({ by, missed, rate, batchMessages, messageBytes, partitions, signal })
    const { text, goalsMet } = catchUpReport(by, result)
    print(text)
    reportGoal(goalsMet)
    isComplete &&= result.stored >= result.acknowledged
  }
  return isComplete
}

async function report(cluster: RunningCluster, fed: FedTopic, flags: Flags): Promise<void> {
  const { client, topic, groupIds } = fed
  const { rate = STEADY_RATE } = flags
  const feed = new Feed(client, {
    groupIds,
    rate,
    messages: flags.messages,
    batchMessages: flags.batch,
    messageBytes: flags.messageBytes,
  })
  print(
    `${flags.messages} messages of ${flags.messageBytes} B in batches of ${flags.batch}, ${rate}/s, ${groupIds.length} partitions, ${cluster.brokers.length} brokers`,
  )
  print('seconds  acknowledged/s  acknowledged  flush lag of the slowest broker  memory of the brokers, MB')
  const began = performance.now()
  const elapsed = (): number => (performance.now() - began) / 1000
  const state: { doneAt?: number } = {}
  const feeding = feed.run().finally(() => (state.doneAt = elapsed()))
  const samples: Sample[] = []
  let before = 0
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, SAMPLE_MS))
    const now = await sample(cluster, topic)
    samples.push(now)
    const { acknowledged } = feed
    print(
      [
        elapsed().toFixed(1).padStart(7),
        String(acknowledged - before).padStart(14),
        String(acknowledged).padStart(12),
        String(now.stored - now.materialised).padStart(31),
        now.residentMbAll.join(' ').padStart(25),
      ].join('  '),
    )
    before = acknowledged
    if (state.doneAt === undefined) continue
    if (now.stored === now.materialised && now.stored >= acknowledged) break
    if ((elapsed() - state.doneAt) * 1000 > SETTLE_LIMIT_MS)
      throw new Error('the databases did not catch up in time')
  }
  await feeding
  const doneAt = state.doneAt
  const settledAfter = elapsed() - doneAt
  const read = await readDatabase(databaseUrl(cluster, cluster.brokers[0]!.id), groupIds, flags.readBack)
  const lags = samples.map(({ stored, materialised }) => stored - materialised)
  print('')
  print(
    `acknowledged        ${feed.acknowledged}, ${Math.round(feed.acknowledged / doneAt)}/s; failed ${feed.failed} ${feed.firstFailure ?? ''}`,
  )
  print(
    `maximum flush lag   ${Math.max(...lags)} messages, or ${(Math.max(...lags) / rate).toFixed(2)} s at this rate`,
  )
  print(`fully flushed       ${settledAfter.toFixed(1)} s after the last acknowledgement`)
  print(`peak broker memory  ${Math.max(...samples.map(({ residentMb }) => residentMb))} MB`)
  print(`read back           ${read.messages} messages from PostgreSQL, ${Math.round(read.perSecond)}/s`)
}
