/** The client process of one system. It loads only that system's library, and runs workloads on request. */
import { messageOf } from '@sluice/foundation'
import type { Deployment, SystemName } from '../system.js'
import type { Driver } from './driver.js'
import { WorkloadRunner } from './measure.js'
import type { ClientResponse, ConnectRequest, MeasureRequest, RatesRequest } from './protocol.js'

const DRIVERS: Readonly<
  Record<SystemName, () => Promise<{ openDriver(deployment: Deployment): Promise<Driver> }>>
> = {
  sluice: () => import('./sluice.js'),
  baseline: () => import('./sluice.js'),
  single: () => import('./sluice.js'),
  rabbitmq: () => import('./rabbitmq.js'),
  nats: () => import('./nats.js'),
  bullmq: () => import('./bullmq.js'),
  'bullmq-postgres': () => import('./bullmq-postgres.js'),
  'pg-boss': () => import('./pg-boss.js'),
}

process.once('disconnect', () => process.exit())
process.once('message', (request: ConnectRequest) => respond(connect(request)))

async function connect({ system, deployment }: ConnectRequest): Promise<string> {
  const driver = await (await DRIVERS[system]()).openDriver(deployment)
  const runner = new WorkloadRunner(driver, { servers: deployment.processes })
  process.on('message', (request: MeasureRequest | RatesRequest) =>
    respond(
      'phases' in request
        ? runner.publishAtRates(request.phases)
        : runner.measure(request.workload, request.seconds),
    ),
  )
  return driver.serverVersion
}

function respond(outcome: Promise<unknown>): void {
  const send = (response: ClientResponse<unknown>): void => void process.send?.(response)
  outcome.then(
    (result) => send({ result }),
    (error: unknown) => send({ error: messageOf(error) }),
  )
}
