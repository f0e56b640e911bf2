import { randomBytes } from 'node:crypto'
import { Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import type { BrokerStatus, Machines } from './machines.js'
import { Publisher } from './publisher.js'

export interface ReplacementSettings {
  readonly partitions: number
  /** The size of the messages in all partitions together. */
  readonly mebibytes: number
  /** The new machine joins before the lost one is removed. */
  readonly joinFirst?: true
}

export interface Replacement {
  /** From the request to remove the broker until it is no longer listed. */
  readonly removalMs: number
  /** From the operator's first step until the cluster is fault-tolerant. */
  readonly toleranceMs: number
  /** The CPU time of this process, which in a simulation runs the whole cluster. */
  readonly cpuMs: number
  readonly metadataEntries: number
  /** The highest rate at which the new broker has fetched messages over a few seconds, in bytes per second. */
  readonly peakCopyRate: number
  readonly latenciesMs: readonly number[]
  readonly faults: readonly string[]
}

/** The replicas of each partition, by name. */
type Placement = ReadonlyMap<string, readonly number[]>

const TOPIC_PARTITIONS = 50
const MESSAGE_BYTES = 64 * 1024
const MESSAGES_PER_CALL = 16
const POLL_MS = 500
const COPY_WINDOW_MS = 3000
/** Long enough for the brokers to truncate their logs, so that the new one needs snapshots, as in an older cluster. */
const SETTLE_MS = 12_000
const LIMIT_MS = 3_000_000
const LOST = 1
const SURVIVOR = 2
const NEW = 4

/**
 * Kills one of three machines, and replaces it as the manual describes, while a client publishes.
 *
 * The drill prints the time until fault tolerance returns, and fails if a publish fails, a message is lost, or a partition
 * has an election that no plan explains. `--simulated` runs it in virtual time, and `--mebibytes` adds data and prints the
 * peak copy rate.
 */
export async function replaceMachine(
  machines: Machines,
  settings: ReplacementSettings,
): Promise<Replacement> {
  const sluice = new Sluice(machines.urls, { key: machines.key, caFile: machines.caFile })
  try {
    const topics = await fill(sluice, settings)
    await delay(SETTLE_MS)
    await machines.killFirst()
    await waitFor('new leaders', async () => {
      const { partitions } = await machines.statusOf(SURVIVOR)
      return partitions.every(({ leader }) => leader > LOST) && !(await isTolerant(sluice))
    })
    const publisher = new Publisher(sluice, topics[0]!)
    const measured = await measure({ machines, sluice, topics }, settings).finally(() => publisher.stop())
    const faults = [...measured.faults, ...(await publisher.faults())]
    return { ...measured, latenciesMs: publisher.latenciesMs, faults }
  } finally {
    await sluice.close()
  }
}

async function fill(
  sluice: Sluice,
  { partitions, mebibytes }: ReplacementSettings,
): Promise<readonly string[]> {
  await waitFor('three machines', () => isTolerant(sluice))
  const topics: string[] = []
  for (let left = partitions; left > 0; left -= TOPIC_PARTITIONS) {
    const topic = `topic-${topics.length}`
    topics.push(topic)
    await sluice.createTopic(topic, { partitions: Math.min(left, TOPIC_PARTITIONS) })
    await Promise.all(
      Array.from({ length: TOPIC_PARTITIONS }, (_, i) => sluice.publish(topic, 'first', { key: `${i}` })),
    )
  }
  const value = randomBytes(MESSAGE_BYTES).toString('base64').slice(0, MESSAGE_BYTES)
  for (let call = 0; call < mebibytes; call++)
    await Promise.all(
      Array.from({ length: MESSAGES_PER_CALL }, (_, i) =>
        sluice.publish(topics[call % topics.length]!, value, { key: `${call}/${i}` }),
      ),
    )
  return topics
}

async function measure(
  { machines, sluice, topics }: { machines: Machines; sluice: Sluice; topics: readonly string[] },
  { joinFirst, mebibytes }: ReplacementSettings,
): Promise<Omit<Replacement, 'latenciesMs'>> {
  const before = await machines.statusOf(SURVIVOR)
  const placements = [await placementOf(sluice, topics)]
  const [startedMs, cpuBefore] = [performance.now(), process.cpuUsage()]
  const copying = new AbortController()
  const peakCopyRate = mebibytes > 0 ? watchCopying(machines, copying.signal) : 0
  let removalMs: number
  try {
    if (joinFirst) await machines.joinFourth()
    removalMs = await removeLost(sluice)
    if (!joinFirst) await machines.joinFourth()
    await waitFor('fault tolerance', () => isTolerant(sluice))
  } finally {
    copying.abort()
  }
  const toleranceMs = performance.now() - startedMs
  const { user, system } = process.cpuUsage(cpuBefore)
  await waitFor('the end of the join', async () =>
    (await brokersOf(sluice)).every(({ state }) => state === 'active'),
  )
  const after = await machines.statusOf(SURVIVOR)
  placements.push(await placementOf(sluice, topics))
  return {
    removalMs,
    toleranceMs,
    cpuMs: (user + system) / 1000,
    metadataEntries: after.metadata.applied - before.metadata.applied,
    peakCopyRate: await peakCopyRate,
    faults: unplannedElections(before, after, { placements, joinFirst }),
  }
}

/** Returns the duration in milliseconds. */
async function removeLost(sluice: Sluice): Promise<number> {
  const startedMs = performance.now()
  await sluice.request('DELETE', `/broker/${LOST}`, { force: true })
  await waitFor('the removal', async () =>
    (await brokersOf(sluice)).every(({ broker_id: id }) => id !== LOST),
  )
  return performance.now() - startedMs
}

/** Each election begins a term, so a partition may use one term for each change of its preferred leader. */
function unplannedElections(
  before: BrokerStatus,
  after: BrokerStatus,
  { placements: [first, last], joinFirst }: { placements: readonly Placement[]; joinFirst: true | undefined },
): readonly string[] {
  const terms = new Map(after.partitions.map(({ name, term }) => [name, term]))
  return before.partitions.flatMap(({ name, leader, term }) => {
    const replicas = first!.get(name)
    if (replicas === undefined) return []
    const heir = joinFirst && replicas[0] === LOST ? [NEW] : []
    const leaders = [leader, replicas.find((id) => id !== LOST), ...heir, last!.get(name)![0]]
    const planned = leaders.filter((id, i) => i > 0 && id !== leaders[i - 1]).length
    const held = terms.get(name)! - term
    return held > planned ? [`${name} had ${held} elections, but only ${planned} were planned`] : []
  })
}

async function watchCopying(machines: Machines, signal: AbortSignal): Promise<number> {
  const samples: { readonly atMs: number; readonly bytes: number }[] = []
  let peak = 0
  while (!signal.aborted) {
    const status = await machines.statusOf(NEW).catch(() => undefined)
    const sample = { atMs: performance.now(), bytes: status?.catch_up?.bytes ?? samples.at(-1)?.bytes ?? 0 }
    const start = samples.findLast(({ atMs }) => sample.atMs - atMs >= COPY_WINDOW_MS)
    if (start !== undefined)
      peak = Math.max(peak, (1000 * (sample.bytes - start.bytes)) / (sample.atMs - start.atMs))
    samples.push(sample)
    await delay(POLL_MS)
  }
  return peak
}

async function placementOf(sluice: Sluice, topics: readonly string[]): Promise<Placement> {
  const placement = new Map<string, readonly number[]>()
  for (const topic of topics) {
    const { partitions } = await sluice.request('GET', `/topics/${topic}/partitions`)
    for (const [i, { replicas }] of (partitions as readonly { replicas: readonly number[] }[]).entries())
      placement.set(`${topic}.${i + 1}`, replicas)
  }
  return placement
}

async function brokersOf(sluice: Sluice): Promise<ResponseOf<'listBrokers'>['brokers']> {
  return (await sluice.request('GET', '/brokers'))['brokers'] as ResponseOf<'listBrokers'>['brokers']
}

async function isTolerant(sluice: Sluice): Promise<boolean> {
  const { fault_tolerance: tolerance } = await sluice.request('GET', '/overview')
  return (tolerance as { readonly tolerant?: boolean } | undefined)?.tolerant === true
}

/** The pause grows with the wait, so that the checks cost little beside the work that they measure. */
async function waitFor(what: string, isMet: () => Promise<boolean>): Promise<void> {
  const startedMs = performance.now()
  while (!(await isMet())) {
    const waitedMs = performance.now() - startedMs
    if (waitedMs > LIMIT_MS) throw new Error(`timed out waiting for ${what}`)
    await delay(Math.max(POLL_MS, waitedMs / 25))
  }
}
