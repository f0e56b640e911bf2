import type { RecoveryView } from '@sluice/contracts'
import { EnvReader, fetchWithProof, readCredentials } from '@sluice/service'
import type { SimulatedBroker } from './simulated-broker.js'
import type { SimulatedCluster } from './simulated-cluster.js'
import type { SimulatedService } from './simulated-service.js'
import { currentWorld } from './world/world.js'

/** The processes of one `sluice start --address`, which share a clock and a network interface. */
export class SimulatedMachine {
  readonly id: number
  readonly broker: SimulatedBroker
  /** The address of the load balancer. */
  readonly url: string
  readonly #services: readonly SimulatedService[]

  constructor({ services, brokers, loadBalancers }: SimulatedCluster, id: number) {
    this.id = id
    this.broker = brokers[id - 1]!
    this.url = loadBalancers[id - 1]!.url
    this.#services = services.filter((service) => service.id === id)
  }

  /** Resolves to undefined if the broker is not running. */
  async recoveryView(): Promise<RecoveryView | undefined> {
    const { url, env } = this.broker
    const credentials = readCredentials(new EnvReader(env))
    const response = await fetchWithProof(`${url}/recovery`, {}, credentials).catch(() => undefined)
    return response?.ok === true ? ((await response.json()) as RecoveryView) : undefined
  }

  setClockOffset(ms: number): void {
    for (const service of this.#services) service.clockOffsetMs = ms
  }

  /** Cuts the link in both directions. Clients still reach both machines. Returns a function that heals it. */
  cutFrom(other: SimulatedMachine): () => void {
    const { network } = currentWorld()
    const heals = this.#services.flatMap(({ name }) =>
      other.#services.flatMap((peer) => [
        network.impair(name, peer.name, { isCut: true }),
        network.impair(peer.name, name, { isCut: true }),
      ]),
    )
    return () => {
      for (const heal of heals) heal()
    }
  }

  kill(): void {
    for (const service of this.#services) service.kill()
  }

  async stop(): Promise<void> {
    for (const service of this.#services.toReversed()) await service.stop()
  }

  start(): void {
    for (const service of this.#services) service.start()
  }
}
