import { Sluice } from '@sluice/client'
import { LocalCluster } from '@sluice/e2e'
import { Closers } from '@sluice/foundation'

export interface ClientCluster {
  readonly cluster: LocalCluster
  readonly sluice: Sluice
  /** Stops both early, so that they do not affect the next measurement. */
  readonly stop: () => Promise<void>
}

/** Starts three brokers and a client for them. */
export async function startClientCluster(closers: Closers): Promise<ClientCluster> {
  const own = new Closers()
  const stop = (): Promise<void> => own.closeAll()
  closers.add('the cluster and its client', stop)
  const cluster = await LocalCluster.start()
  own.add('the cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
  own.add('the client', () => sluice.close())
  return { cluster, sluice, stop }
}
