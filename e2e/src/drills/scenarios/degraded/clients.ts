import { Sluice } from '@sluice/client'
import { delay, messageOf, type Random } from '@sluice/foundation'
import { checkService, type Period, RESUME_MS } from '../../../checks/service.js'
import type { SimulatedCluster } from '../../../simulation/simulated-cluster.js'
import type { Violation } from '../../../workload/history.js'
import { kafkaProbe, libraryProbe, type Probe } from '../../../workload/probe.js'
import { DAY_MS, startTimedFeatures, type TimedFeature } from '../timed-features.js'
import { Deadlines } from './deadlines.js'

export const ADMIN_KEY = 'the-admin-key-of-a-simulated-cluster'
const BRIEF_KEY_MS = 1000

interface Parts {
  readonly admin: Sluice
  readonly probes: readonly Probe[]
  readonly deadlines: readonly Deadlines[]
  readonly features: readonly TimedFeature[]
  readonly expiredKey: string
}

/** The applications. Each knows all machines and starts with another one. Their key and their topics last a day. */
export class Clients {
  readonly #parts: Parts

  private constructor(parts: Parts) {
    this.#parts = parts
  }

  static async start(cluster: SimulatedCluster, random: Random): Promise<Clients> {
    const urls = cluster.loadBalancers.map(({ url }) => url)
    const admin = new Sluice(urls, { key: ADMIN_KEY })
    const key = await createKey(admin, DAY_MS)
    const expiredKey = await createKey(admin, BRIEF_KEY_MS)
    const libraries = urls.map((_, i) => new Sluice([...urls.slice(i), ...urls.slice(0, i)], { key }))
    const firstMode = random.below(2)
    const probes = [
      ...libraries.map((sluice, i) => {
        const mode = i % 2 === firstMode ? 'work' : 'subscribe'
        return libraryProbe(sluice, `${mode}-${i + 1}`, mode)
      }),
      kafkaProbe(cluster.kafkaBrokers, key, 'kafka'),
    ]
    for (const { topic } of probes) await admin.createTopic(topic, { partitions: 3, retentionMs: DAY_MS })
    const deadlines = libraries.map((sluice, i) => new Deadlines(sluice, i + 1))
    for (const one of deadlines) await one.start()
    const databases = cluster.brokers.map(({ database }) => database)
    const features = await startTimedFeatures({ sluice: admin, databases: () => databases, random })
    for (const feature of features) await feature.add?.('first')
    for (const probe of probes) probe.start(random)
    return new Clients({ admin, probes, deadlines, features, expiredKey })
  }

  get topics(): readonly string[] {
    return this.#parts.probes.map(({ topic }) => topic)
  }

  checkService(period: Period, usual: Period): readonly Violation[] {
    const { probes, deadlines } = this.#parts
    return [...probes, ...deadlines].flatMap(({ failures, series }) => [
      ...failures,
      ...series.flatMap((one) => checkService(one, period, usual)),
    ])
  }

  /** Checks that new consumers receive everything in time. */
  async checkReplay(): Promise<readonly Violation[]> {
    const { admin, probes } = this.#parts
    const replays = probes.map((probe) =>
      Promise.race([
        probe.replay(admin).catch((error: unknown) => ({
          check: 'client-error',
          detail: `replaying ${probe.topic}: ${messageOf(error)}`,
        })),
        delay(RESUME_MS).then(() => ({ check: 'service-stalled', detail: `replaying ${probe.topic}` })),
      ]),
    )
    return (await Promise.all(replays)).flat()
  }

  async checkExpiries(): Promise<readonly Violation[]> {
    const { deadlines, features } = this.#parts
    const checks = [...deadlines.map((one) => one.checkRetention()), ...features.map((one) => one.check(0))]
    return (await Promise.all(checks)).flat()
  }

  async checkExpiredKey(url: string): Promise<readonly Violation[]> {
    const headers = { authorization: `Bearer ${this.#parts.expiredKey}` }
    const response = await fetch(`${url}/topics`, { headers }).catch(() => undefined)
    await response?.body?.cancel()
    return response?.ok === true ? [{ check: 'expired-key', detail: `${url} accepted an expired key` }] : []
  }
}

async function createKey(admin: Sluice, lastsMs: number): Promise<string> {
  const expires_at = new Date(Date.now() + lastsMs).toISOString()
  return String(
    (
      await admin.request('POST', '/access-keys', {
        scopes: ['view', 'publish:*', 'consume:*', 'admin:*'],
        expires_at,
      })
    )['key'],
  )
}
