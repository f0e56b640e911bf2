import type { AttemptClock } from '@sluice/contracts'
import { type Closers, systemClock } from '@sluice/foundation'
import type { ClusterClock } from '@sluice/service'
import type { Logger } from 'pino'
import type { LoadBalancerConfig } from './config.js'
import type { ManagerAddress } from './managers/address.js'
import { ManagerDiscovery } from './managers/manager-discovery.js'
import { ManagerGroup } from './managers/manager-group.js'
import { Manager, type ManagerChange } from './managers/manager.js'
import { ReachRanking } from './managers/reach-ranking.js'

/** Connects to the managers of one kind, and starts their health checks. */
export function openManagers(
  kind: 'write' | 'read',
  parts: {
    readonly config: LoadBalancerConfig
    readonly closers: Closers
    readonly logger: Logger
    readonly clock?: ClusterClock
    readonly attemptClock?: AttemptClock
  },
): ManagerGroup {
  const { config, closers, logger } = parts
  const component = `${kind}-manager` as const
  const portOffset = config.discoveryPortOffsets?.[kind]
  const ranking = new ReachRanking({
    managers: () => group.known,
    clock: systemClock,
    logger: logger.child({ kind: component }),
  })
  const onChange = (manager: Manager, change: ManagerChange): void => {
    const fields = { manager: manager.address.label, kind: component }
    if (change.up) logger.info(fields, 'a manager is up')
    else logger.warn({ ...fields, reason: change.reason }, 'a manager is down')
    ranking.update(manager)
  }
  const open = (address: ManagerAddress, clusterId?: string): Manager => {
    const manager: Manager = new Manager(address, config.managers, onChange, {
      credentials: config.credentials,
      clusterId,
      attemptClock: parts.attemptClock,
      onUntrusted: (err) =>
        logger.error(
          { manager: address.label, err },
          'a manager and this load balancer do not trust each other: check the cluster secret and certificates',
        ),
      onReport: (time) => {
        ranking.update(manager)
        if (time !== undefined) parts.attemptClock?.start(time)
        // The report's delay is ignored, because it is within the clock's tolerance.
        if (time !== undefined && manager === group.serving[0]) parts.clock?.set(time, 0)
      },
      onCluster:
        discovery &&
        ((cluster) => {
          // Copies of the metadata differ for a while after a change, so only one manager is followed.
          if (manager === group.serving[0]) discovery.update(cluster)
        }),
    })
    manager.watch(() => group.serving.length)
    return manager
  }
  const listed = config[`${kind}Managers`]
  const discovery: ManagerDiscovery | undefined =
    portOffset === undefined
      ? undefined
      : new ManagerDiscovery({ portOffset, listed, open, logger: logger.child({ kind: component }) })
  const group: ManagerGroup = new ManagerGroup(
    component,
    listed.map((address) => open(address)),
    discovery,
  )
  closers.add(`connections to each ${component}`, async () => {
    await Promise.all(group.known.map((manager) => manager.close()))
  })
  return group
}
