import { askerOf, taskOf } from '@sluice/access'
import type { ClusterClient } from '@sluice/broker-client'
import { API } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'
import { serve } from '@sluice/service'
import type { FastifyInstance } from 'fastify'
import type { BrokerAdministration } from './broker-admin.js'
import type { BrokerAdmission } from './broker-admission.js'
import { brokerStatuses } from './broker-statuses.js'
import { brokerViews } from './broker-view.js'
import { planView, proposedView } from './plan-view.js'

export interface BrokerRouteParts {
  readonly cluster: Pick<ClusterClient, 'metadata'>
  readonly admission: BrokerAdmission
  readonly brokers: BrokerAdministration
  readonly clock: Clock
}

export function addBrokerRoutes(app: FastifyInstance, parts: BrokerRouteParts): void {
  const { admission, brokers, cluster, clock } = parts

  serve(app, API.addBroker, async (request, http) => {
    const brokerId = await admission.add(request, askerOf(http))
    // Clients of the earlier system match on this wording.
    return { broker_id: brokerId, message: `Broker ID ${brokerId} created successfully` }
  })

  serve(app, API.listBrokers, async (_request, http) => {
    const statuses = await brokerStatuses(cluster.metadata)
    await taskOf(http).yield()
    const views = brokerViews(cluster.metadata.state, { statuses, now: clock.now() })
    return { brokers: views, message: `${views.length} brokers` }
  })

  for (const operation of [API.removeBroker, API.removeBrokerByBody])
    serve(app, operation, async (request, http) => {
      await brokers.remove(request, askerOf(http))
      const { brokerId } = request
      const message = `Broker ID ${brokerId} will be removed once its replicas have moved to other brokers`
      return { broker_id: brokerId, message }
    })

  serve(app, API.setMaintenance, async (request, http) => {
    await brokers.setMaintenance(request, askerOf(http))
    const { brokerId, enabled } = request
    return {
      broker_id: brokerId,
      maintenance: enabled,
      message: enabled
        ? `Broker ID ${brokerId} is in maintenance mode and is transferring its leaderships to other brokers`
        : `Broker ID ${brokerId} has left maintenance mode and can lead partitions again`,
    }
  })

  serve(app, API.rebalance, async (request, http) => {
    const plan = await brokers.rebalance(request, askerOf(http))
    const message = `${request.dryRun ? 'A rebalance would need' : 'Started a rebalance with'} ${plan.moves.length} ${plan.moves.length === 1 ? 'move' : 'moves'}`
    return { ...proposedView(plan, cluster.metadata.state), message }
  })

  serve(app, API.getRebalance, async () => {
    const plan = await brokers.plan()
    const message = `Rebalance ${plan.id}: ${plan.state}`
    return { ...planView(plan, cluster.metadata.state, brokers.now()), message }
  })

  serve(app, API.cancelRebalance, async (_request, http) => {
    const plan = await brokers.cancel(askerOf(http))
    const message = `Rebalance ${plan.id} is cancelled`
    return { ...planView(plan, cluster.metadata.state, brokers.now()), message }
  })
}
