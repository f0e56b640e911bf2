import { connect } from 'amqplib'
import { freePorts } from '@sluice/foundation'
import { BROKERS, type System } from '../system.js'
import { LARGE_PREFETCH } from '../workloads.js'
import { rabbitmqPrograms, startRabbitmqNodes } from './rabbitmq-nodes.js'

export const rabbitmq: System = {
  name: 'rabbitmq',
  title: 'RabbitMQ quorum queue',
  server: 'RabbitMQ',
  library: 'amqplib',
  durability: 'fsynced on 2 of 3 nodes',
  workers: `A prefetch of ${LARGE_PREFETCH} unless the workload names another, and an \`ack\` for each message. The client connects to the queue's leader.`,
  checkInstalled: () => void rabbitmqPrograms(),
  async start(closers, signal) {
    const ports = await freePorts(3)
    const pids = await startRabbitmqNodes(
      ports,
      async (port) => (await connect(urlOf(port))).close(),
      closers,
      signal,
    )
    return { address: urlOf(ports[0]!), processes: pids.map((pid) => ({ name: BROKERS, pid })) }
  },
}

function urlOf(port: number): string {
  return `amqp://guest:guest@127.0.0.1:${port}`
}
