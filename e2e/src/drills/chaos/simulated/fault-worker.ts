import { type Random, SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { FEATURES } from '@sluice/metadata'
import { Api } from '../../../harness/api.js'
import type { World } from '../../../simulation/world/world.js'
import { MANAGERS } from '../chaos-cluster.js'
import { RECOVERY_LIMIT_MS } from '../episode.js'
import { type Fault, isSimulatedOnly } from '../fault.js'
import { FaultWorker, type Heal } from '../fault-worker.js'
import type { LinkFault } from '../link-proxy.js'
import type { SimulatedChaosCluster } from './cluster.js'

const QUERY_MS_MAX = 2000
const SYNC_MS_MAX = 500
const LATENCY_MS_MAX = 2000
const DROP_INTERVAL_MS = 300

/** Adds the faults that only a simulation can inject. */
export class SimulatedFaultWorker extends FaultWorker {
  readonly #world: World
  readonly #cluster: SimulatedChaosCluster

  constructor(world: World, cluster: SimulatedChaosCluster, note: (text: string) => void) {
    super(cluster, note)
    this.#world = world
    this.#cluster = cluster
  }

  override async apply(fault: Fault): Promise<Heal> {
    const { kind, targets, seed } = fault
    if (!isSimulatedOnly(kind)) return super.apply(fault)
    const random = new SeededRandom(seed)
    const brokers = targets.map((id) => this.#cluster.broker(id))
    switch (kind) {
      case 'power-loss-one':
      case 'power-loss-all':
        for (const broker of brokers) {
          broker.kill()
          broker.disk.losePower()
          broker.database.crash()
        }
        return undoing(brokers.map((broker) => () => broker.start()))
      case 'postgres-slow':
        return undoing(
          brokers.map(({ database }) => change(database, 'latencyMs', 1 + random.below(QUERY_MS_MAX))),
        )
      case 'postgres-full':
        return undoing(brokers.map(({ database }) => change(database, 'isFull', true)))
      case 'disk-slow':
        return undoing(brokers.map(({ disk }) => change(disk, 'latencyMs', 1 + random.below(SYNC_MS_MAX))))
      case 'disk-sync-fails':
        return undoing(brokers.map(({ disk }) => change(disk, 'failSyncs', true)))
      case 'connections-dropped':
        return this.#dropConnections(random)
      case 'link-delay-front':
        return this.#impair(
          [`read-manager-${targets[0]!}`, `write-manager-${targets[0]!}`],
          this.#cluster.services.map(({ name }) => name),
          () => ({ kind: 'slow', delayMs: random.next() ** 3 * LATENCY_MS_MAX }),
        )
      case 'cut-load-balancer':
        return this.#impair([`load-balancer-${targets[0]!}`], MANAGERS, () => ({ kind: 'cut' }))
      case 'level-raised': {
        // A concurrent fault may delay the request until it is over.
        const raising = this.#raiseLevel()
        raising.catch(() => undefined)
        return () => raising
      }
    }
  }

  #dropConnections(random: Random): Heal {
    const names = [this.#world.current, ...this.#cluster.services].map(({ name }) => name)
    const drop = (): void => {
      const name = names[random.below(names.length)]!
      if (name === names[0] || name.startsWith('load-balancer')) this.clientResetsMs.push(performance.now())
      this.#world.network.dropConnections(name)
    }
    drop()
    const timer = setInterval(drop, DROP_INTERVAL_MS)
    return undoing([() => clearInterval(timer)])
  }

  #impair(names: readonly string[], peers: readonly string[], draw: () => LinkFault): Heal {
    const { links } = this.#cluster
    for (const name of names)
      for (const peer of peers) {
        links.set(name, peer, draw())
        links.set(peer, name, draw())
      }
    return undoing([() => links.openAll()])
  }

  async #raiseLevel(): Promise<void> {
    const api = new Api(...this.#cluster.ports)
    await eventually(() => api.must('PATCH', '/settings', { feature_level: FEATURES.max }), RECOVERY_LIMIT_MS)
    api.close()
  }
}

/** Sets a property, and returns a function that restores it. */
function change<T, K extends keyof T>(target: T, key: K, value: T[K]): () => void {
  const before = target[key]
  target[key] = value
  return () => void (target[key] = before)
}

function undoing(steps: readonly (() => void)[]): Heal {
  return () => {
    for (const undo of steps) undo()
    return Promise.resolve()
  }
}
