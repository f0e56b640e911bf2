import { delay, type Random } from '@sluice/foundation'
import { SimulatedBroker } from '../../simulation/simulated-broker.js'
import type { SimulatedCluster } from '../../simulation/simulated-cluster.js'
import type { World } from '../../simulation/world/world.js'
import { pick } from '../pick.js'
import { LEASE_MS } from './plan.js'
import type { Relay } from './relay.js'

const DOWN_MS_MAX = 1.5 * LEASE_MS
/** Covers the elections and the workers' backoff after a restart. */
const RECOVERY_MS = 3000
const OVERLOAD_MS = 3 * LEASE_MS
const RUN_MS_MAX = 15

/** The faults that affect all workers at once. */
export class Outages {
  readonly #world: World
  readonly #cluster: SimulatedCluster
  readonly #relay: Relay
  readonly #random: Random
  readonly #say: (text: string) => void
  #overload: Promise<void> | undefined

  constructor(world: World, cluster: SimulatedCluster, relay: Relay, say: (text: string) => void) {
    this.#world = world
    this.#cluster = cluster
    this.#relay = relay
    this.#random = world.newRandom()
    this.#say = say
  }

  /** Resolves after the recovery, because the oracle must know the outcome of the operator's next request. */
  crashService(): Promise<void> {
    return this.#relay.during(() => crashService(this.#cluster, this.#random, this.#say))
  }

  /** Pauses the application or the cluster repeatedly, as a machine without spare CPU time does. */
  startOverload(): void {
    const sides = { application: [this.#world.current], cluster: this.#cluster.services }
    const schedule = async (): Promise<void> => {
      for (const end = performance.now() + OVERLOAD_MS; performance.now() < end;) {
        const side = this.#random.below(2) === 0 ? 'application' : 'cluster'
        const pauseMs = Math.ceil(this.#random.next() ** 3 * DOWN_MS_MAX)
        this.#say(`the ${side} pauses for ${pauseMs} ms`)
        for (const process of sides[side]) process.pause()
        await delay(pauseMs)
        for (const process of sides[side]) process.resume()
        await delay(1 + this.#random.below(RUN_MS_MAX))
      }
      await delay(RECOVERY_MS)
    }
    this.#overload = this.#relay.during(() => this.#world.spawn('scheduler').run(schedule))
  }

  async untilOver(): Promise<void> {
    await this.#overload
  }
}

/** Kills a random service, with a power loss if it is a broker. Resolves after the recovery. */
export async function crashService(
  cluster: SimulatedCluster,
  random: Random,
  say: (text: string) => void,
): Promise<void> {
  const service = pick(random, cluster.services)
  say(`${service.name} crashes`)
  service.kill()
  if (service instanceof SimulatedBroker) service.disk.losePower()
  await delay(random.below(DOWN_MS_MAX))
  service.start()
  await cluster.untilReady()
  await delay(RECOVERY_MS)
}
