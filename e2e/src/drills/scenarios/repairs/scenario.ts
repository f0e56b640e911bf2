import { Sluice } from '@sluice/client'
import { delay, invariant, type Random, SeededRandom } from '@sluice/foundation'
import type { SimulatedBroker } from '../../../simulation/simulated-broker.js'
import type { Violation } from '../../../workload/history.js'
import { pick } from '../../pick.js'
import type { Scenario } from '../../simulate/scenario.js'
import { checkExits, fillSegment, SEGMENT_BYTES, startCluster } from '../cluster-scenario.js'
import { fillTopic } from './filled-topic.js'
import { type Episode, RepairWatch } from './repair-watch.js'
import { storedRows } from './stored-rows.js'

interface Play extends Episode {
  readonly random: Random
  readonly note: (event: string) => void
  readonly readJobs: () => Promise<string>
}

const TABLES = [
  'job_tickets',
  'outcome_chunks',
  'consumer_leases',
  'consumer_cursors',
  'held_keys',
  'dedup_keys',
  'scheduled_messages',
  'record_batches',
]
/** The state is flushed, and the Raft logs are truncated. */
const FLUSHED_MS = 8000
/** A slow database lengthens every step of a repair, so that comparisons fall between them. */
const LATENCY_MS_MAX = 400
const SLOW_MS_MAX = 20_000
const DAY_MS = 86_400_000
const TICKET_ROUND_MS = 300_000
/** The cluster has accepted or dismissed a jump. */
const JUMP_DECIDED_MS = 70_000
const DURATION_MS_MAX = 35 * 60_000

/** Two of three brokers fail in the same way, while the replicas are compared. In every third seed, the last fault is in their clocks. */
export const repairs: Scenario = async (world, context) => {
  const { random } = world
  const cluster = await startCluster(world, context, {
    readManagers: 1,
    env: { BROKER_LOG_SEGMENT_BYTES: String(SEGMENT_BYTES) },
  })
  if (cluster.brokers.length !== 3) throw new Error('the scenario repairs needs three brokers')
  const sluice = new Sluice(cluster.url)
  // Health remembers damage for an hour, so the same broker stays intact.
  const intact = pick(random, cluster.brokers)
  const pair = cluster.brokers.filter((broker) => broker !== intact)
  const counts: Record<string, number> = {}
  const note = (event: string): void => {
    context.say(event)
    counts[event] = (counts[event] ?? 0) + 1
  }
  context.say(`${intact.name} stays intact`)
  const deadline = performance.now() + DURATION_MS_MAX
  const violations: Violation[] = []
  let episodes = 0
  for (; episodes < context.episodes && violations.length === 0 && performance.now() < deadline; episodes++) {
    if (episodes > 0) await sluice.request('DELETE', `/topics/jobs-${episodes - 1}`)
    const topic = `jobs-${episodes}`
    const readJobs = await fillTopic(sluice, topic)
    await fillSegment(sluice, cluster)
    await sluice.request('DELETE', '/topics/filler')
    await delay(FLUSHED_MS)
    const fault = context.seed % 3 === 0 && episodes === context.episodes - 1 ? moveClocks : damageRows
    violations.push(...(await fault({ sluice, topic, pair, intact, random, note, readJobs })))
    violations.push(...cluster.inconsistencies())
  }
  return { violations: [...violations, ...checkExits(cluster)], episodes, counts }
}

async function damageRows(play: Play): Promise<readonly Violation[]> {
  const { pair, intact, random, note, readJobs } = play
  const before = await readJobs()
  const watch = new RepairWatch(play)
  const tables = new Set(
    [pick(random, TABLES.slice(0, 2)), pick(random, TABLES), pick(random, TABLES)].slice(random.below(3)),
  )
  // In this order, no damage empties a table that follows.
  for (const table of TABLES.filter((one) => tables.has(one))) {
    const damage = pick(random, ['lose', 'alter'] as const)
    const seed = random.below(2 ** 31)
    note(`${damage} ${table}`)
    for (const { database } of pair) database.damageRandomRow(damage, new SeededRandom(seed), table)
  }
  const latencyMs = random.below(LATENCY_MS_MAX)
  for (const { database } of pair) database.latencyMs += latencyMs
  await delay(random.below(SLOW_MS_MAX))
  for (const broker of [...pair, intact].filter(() => random.below(4) === 0)) restart(play, broker)
  await delay(random.below(SLOW_MS_MAX))
  for (const { database } of pair) database.latencyMs -= latencyMs
  const violations = await watch.end([...pair, intact])
  if (violations.length > 0) return violations
  const after = await readJobs()
  return after === before
    ? []
    : [{ check: 'wrong-result', detail: `clients saw ${before}, and now see ${after}` }]
}

/** The wrong time lasts until the pair has expired tickets, which the third broker would do only in its own next round. */
async function moveClocks(play: Play): Promise<readonly Violation[]> {
  const { topic, pair, intact, random, note } = play
  const ticketCount = (brokers: readonly SimulatedBroker[]): number =>
    [...storedRows(brokers, topic)].filter((row) => row.startsWith('job_tickets')).length
  // The first round records that the jobs have finished.
  await delay(1.2 * TICKET_ROUND_MS)
  const count = ticketCount(pair)
  const offsetMs = (2 + random.below(10)) * DAY_MS
  const awaitExpiry = async (): Promise<void> => {
    for (let ms = 0; ms < TICKET_ROUND_MS && ticketCount(pair) === count; ms += 1000) await delay(1000)
  }
  for (const broker of pair) broker.clockOffsetMs = offsetMs
  await awaitExpiry()
  // A clock that has stayed prevents the expiry, so it follows the others after one round.
  intact.clockOffsetMs = offsetMs
  // A restart postpones the broker's next round by a whole interval. Two put it clearly after the next rounds of the pair.
  restart(play, intact)
  await delay(TICKET_ROUND_MS / 10)
  restart(play, intact)
  await awaitExpiry()
  for (const broker of [...pair, intact]) broker.clockOffsetMs = 0
  note('the clocks are corrected')
  invariant(ticketCount([intact]) > ticketCount(pair), 'some tickets remain on only one replica')
  if (random.below(2) === 0) for (const broker of pair) restart(play, broker)
  const watch = new RepairWatch(play)
  await delay(JUMP_DECIDED_MS)
  return watch.end([intact])
}

function restart({ note }: Play, broker: SimulatedBroker): void {
  note(`${broker.name} restarts`)
  broker.kill()
  broker.start()
}
