import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import type { SimulatedBroker } from '../../simulation/simulated-broker.js'
import type { SimulatedCluster } from '../../simulation/simulated-cluster.js'
import type { World } from '../../simulation/world/world.js'
import type { Violation } from '../../workload/history.js'
import type { Scenario } from '../simulate/scenario.js'
import { checkExits, fillSegment, isolate, SEGMENT_BYTES, startCluster } from './cluster-scenario.js'
import { type EntryPoint, entryPoints } from './entry-points.js'

const ADMIN_KEY = 'the-admin-key-of-a-simulated-cluster'
const TOPIC = 'guarded'
/** The mean time between two probes of one entry point. */
const PROBE_MS = 600
/** How long a revocation may take to reach every process of a healthy cluster. */
const SPREAD_MS = 100
/** The same after a partition has healed. */
const HEALED_SPREAD_MS = 10_000
/** Each episode draws its longest pause between faults. */
const PAUSES_MS = [200, 3000]
/** A broker whose links are this slow knows its leader, and so serves its outdated metadata to managers. */
const LAG_MS = 4000
const SNAPSHOT_MS = 2000
const RECOVERY_LIMIT_MS = 60_000

interface Stage {
  readonly world: World
  readonly cluster: SimulatedCluster
  readonly admin: Sluice
  readonly entries: readonly EntryPoint[]
  readonly say: (text: string) => void
}

/**
 * Each episode revokes a key, and keeps using it at every entry point during faults. A process that a partition hides
 * the revocation from may accept the key, but only until it restarts or the partition heals.
 */
export const revokedKeys: Scenario = async (world, context) => {
  const cluster = await startCluster(world, context, {
    kafka: true,
    env: { SLUICE_ADMIN_KEY: ADMIN_KEY, BROKER_LOG_SEGMENT_BYTES: String(SEGMENT_BYTES) },
  })
  const admin = new Sluice(cluster.url, { key: ADMIN_KEY })
  await admin.createTopic(TOPIC, { partitions: 1 })
  const consumer = await admin.request('POST', '/consumer/register', { topic: TOPIC, ack: 'each' })
  const entries = entryPoints(cluster, { topic: TOPIC, consumer_id: Number(consumer['consumer_id']) })
  const violations: Violation[] = []
  let episodes = 0
  for (; episodes < context.episodes && violations.length === 0; episodes++)
    violations.push(
      ...(await runEpisode({ world, cluster, admin, entries, say: context.say })),
      ...cluster.inconsistencies(),
    )
  return { violations: [...violations, ...checkExits(cluster)], episodes }
}

async function runEpisode(stage: Stage): Promise<readonly Violation[]> {
  const { world, cluster, admin, entries, say } = stage
  const { random } = world
  const { key, id } = await createKey(stage)
  if (random.below(3) > 0) await snapshotMetadata(stage)
  const lags = random.below(3) === 0
  // A manager that starts asks the first broker for the metadata.
  const broker = cluster.brokers[lags ? 0 : random.below(cluster.brokers.length)]!
  const backup = broker.database.snapshot()
  const isolated = lags ? broker : [undefined, broker, cluster.readManagers[0]][random.below(3)]
  const heal = isolated && isolate(world, cluster, isolated, lags ? { delayMs: LAG_MS } : { isCut: true })
  if (lags) await delay(LAG_MS)
  say(`revoking key ${id}, with ${isolated?.name ?? 'no service'} ${lags ? 'lagging' : 'isolated'}`)
  await until(async () => {
    // After a timeout, only the list shows whether the revocation took effect.
    await Promise.allSettled([admin.request('DELETE', `/access-keys/${id}`)])
    return !JSON.stringify(await admin.request('GET', '/access-keys')).includes(id)
  }, RECOVERY_LIMIT_MS)
  await delay(SPREAD_MS)

  // Any manager may be following the metadata of an isolated broker.
  const followers = isolated === broker ? [...cluster.writeManagers, ...cluster.readManagers] : []
  const uninformed = new Set([isolated, ...followers].map((service) => service?.process))
  const accepting = new Set<string>()
  const probes: Promise<void>[] = []
  const probe = async ({ name, guards, accepts }: EntryPoint): Promise<void> => {
    if (guards.some(({ process }) => uninformed.has(process)) || !(await accepts(key))) return
    say(`${name} accepted the key`)
    accepting.add(name)
  }
  const probing = setInterval(
    () => probes.push(probe(entries[random.below(entries.length)]!)),
    PROBE_MS / entries.length,
  )
  await restartServices(stage, broker, backup)
  heal?.()
  await cluster.untilReady()
  clearInterval(probing)
  if (heal !== undefined) await delay(HEALED_SPREAD_MS)
  uninformed.clear()
  await untilAccepted(entries, ADMIN_KEY)
  await Promise.all([...probes, ...entries.map(probe)])
  return Array.from(accepting, (name) => ({
    check: 'revoked-key',
    detail: `${name} accepted the revoked key ${id}`,
  }))
}

async function createKey({ admin, entries }: Stage): Promise<{ key: string; id: string }> {
  const created = await eventually(
    () => admin.request('POST', '/access-keys', { scopes: ['view', 'consume:*'] }),
    RECOVERY_LIMIT_MS,
  )
  const key = String(created['key'])
  await untilAccepted(entries, key)
  return { key, id: String(created['key_id']) }
}

/** A broker restarts from its last metadata snapshot, and writes one when the metadata pins a full log segment. */
async function snapshotMetadata({ admin, cluster }: Stage): Promise<void> {
  await fillSegment(admin, cluster)
  await delay(SNAPSHOT_MS)
}

/** An entry point that accepts no key at all would pass the check. */
async function untilAccepted(entries: readonly EntryPoint[], key: string): Promise<void> {
  for (const { name, accepts } of entries)
    await until(
      () => accepts(key),
      RECOVERY_LIMIT_MS,
      () => `${name} does not accept a valid key`,
    )
}

/** Restarts random services. If `broker` is among them, it loses power, and its database may return to `backup`. */
async function restartServices(
  { world: { random }, cluster, say }: Stage,
  broker: SimulatedBroker,
  backup: ReturnType<SimulatedBroker['database']['snapshot']>,
): Promise<void> {
  const pauseMsMax = PAUSES_MS[random.below(PAUSES_MS.length)]!
  const victims = cluster.services.filter(() => random.below(2) === 0)
  await Promise.all(
    victims.map(async (service) => {
      await delay(random.below(pauseMsMax))
      const isGraceful = random.below(3) === 0
      say(`${service.name} ${isGraceful ? 'stops' : 'crashes'}`)
      if (isGraceful) await service.stop()
      else service.kill()
      if (service === broker) broker.disk.losePower()
      if (service === broker && random.below(2) === 0) {
        say(`the database of ${broker.name} is rolled back`)
        broker.database.restore(backup)
      }
      await delay(random.below(pauseMsMax))
      service.start()
    }),
  )
  await delay(3 * PROBE_MS)
}
