import type { SimulatedCluster, World } from '@sluice/e2e'
import type { SeededRandom } from '@sluice/foundation'

const SYNC_MS = 1

/**
 * Creates a world whose network has no jitter. With jitter, one frame more or less would change how all later requests
 * are batched. It is a subclass and not an option, so that it also works with the simulator of an older checkout.
 */
export function steadyWorld(Base: typeof World): World {
  class SteadyWorld extends Base {
    override newRandom(): SeededRandom {
      const random = super.newRandom()
      // The network is created before any process.
      if ((this as Partial<World>).network === undefined) random.next = () => 0.5
      return random
    }
  }
  return new SteadyWorld({ seed: 1 })
}

export function steadyDisks({ brokers }: SimulatedCluster, onSync: (broker: string) => void): void {
  for (const { name, disk } of brokers)
    disk.wait = async (operation) => {
      if (operation !== 'sync') return
      onSync(name)
      await new Promise((resolve) => setTimeout(resolve, SYNC_MS))
    }
}
