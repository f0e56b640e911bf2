import type { IncomingHttpHeaders } from 'node:http'
import { authorizationOf } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { ManagerGroup } from './manager-group.js'

/** Processes to ask for their metrics, as Prometheus wants to be told (`http_sd_configs`). */
export type ScrapeTargets = readonly { readonly targets: readonly string[] }[]

/**
 * Every process of the cluster that this load balancer knows of, those that are down included.
 * @param headers of the call: how this process was reached, and the key of who asks
 * @throws BrokerError MANAGER_UNAVAILABLE when nobody tells where the brokers are: Prometheus then keeps what it knows
 */
export async function scrapeTargets(
  headers: IncomingHttpHeaders,
  {
    writeManagers,
    readManagers,
  }: { readonly writeManagers: ManagerGroup; readonly readManagers: ManagerGroup },
): Promise<ScrapeTargets> {
  const managers = [...writeManagers.managers, ...readManagers.managers].map(({ address }) => address.label)
  const brokers = await brokerAddresses(writeManagers, authorizationOf(headers))
  const own = headers.host
  return [{ targets: [...(own === undefined ? [] : [own]), ...managers, ...brokers] }]
}

async function brokerAddresses(
  { managers, component }: ManagerGroup,
  authorization: string | undefined,
): Promise<readonly string[]> {
  for (const manager of managers.toSorted((a, b) => Number(b.up) - Number(a.up)))
    try {
      const { brokers } = (await manager.ask('/brokers', authorization)) as {
        readonly brokers: readonly { readonly host: string; readonly port: number }[]
      }
      return brokers.map(({ host, port }) => (host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`))
    } catch {
      // The next one may know.
    }
  throw new BrokerError('MANAGER_UNAVAILABLE', `no ${component} returned the addresses of the brokers`, {
    component,
    outcome: 'no',
  })
}
