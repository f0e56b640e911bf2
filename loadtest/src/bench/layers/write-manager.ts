import { randomBytes } from 'node:crypto'
import path from 'node:path'
import { systemRandom } from '@sluice/foundation'
import { freePort, until } from '@sluice/e2e'
import { RelayLink } from '@sluice/relay'
import { Api } from '../../api.js'
import { ChildProgram } from '../../child-program.js'
import { closedLoop } from '../../closed-loop.js'
import { produceBody } from '../../produce-scenario.js'
import type { BenchContext } from '../bench-context.js'
import { resultOfLoop, type Work } from '../work.js'
import { startService } from './service-program.js'

const IN_FLIGHT = 64
const LIMIT_MS = 30_000
const TOPIC = 'bench'

/** A workload that sends relayed requests to a write manager, in front of a stub broker that responds immediately. */
export async function writeManagerWork({ programs, closers }: BenchContext): Promise<Work> {
  const stub = new ChildProgram(path.join(programs, 'bench/layers/stub-broker.js'))
  closers.add('the stub of a broker', () => stub.stop())
  const broker = await stub.heard<{ readonly port: number; readonly clusterId: string }>()
  const port = await freePort()
  const service = await startService('write-manager', port, {
    WRITE_MANAGER_HOST: '127.0.0.1',
    WRITE_MANAGER_PORT: String(port),
    SLUICE_CLUSTER_ID: broker.clusterId,
    SLUICE_BROKERS: `127.0.0.1:${broker.port}`,
    // Keep the topic at one partition, however much is published.
    SLUICE_TOPIC_PARTITIONS_MAX: '1',
  })
  closers.add('the write manager', () => service.stop())
  const producerId = await new Api(`http://127.0.0.1:${port}`).registerProducer(TOPIC)
  const link = new RelayLink({ host: '127.0.0.1', port, nodeId: 'bench', random: systemRandom() })
  closers.add('the connection to the write manager', () => link.close())
  await until(
    () => link.connected,
    LIMIT_MS,
    () => 'the write manager did not accept a relay connection',
  )
  const body = Buffer.from(produceBody(TOPIC, producerId))
  const idPrefix = randomBytes(8).toString('hex')
  let attempt = 0
  const produce = async (): Promise<void> => {
    attempt += 1
    const requestId = idPrefix + attempt.toString(16).padStart(16, '0')
    const call = { path: '/producer/produce', requestId, attempt, contentType: 'application/json', body }
    const flags = {
      isRetry: false,
      isClientSupplied: false,
      wantsProblem: false,
      isQuery: false,
      authorization: '',
    }
    const { status } = await link.call({ ...call, ...flags, logId: requestId }, LIMIT_MS)
    if (status !== 200) throw new Error(`status ${status}`)
  }
  return {
    name: 'write-manager',
    title: `write manager with a stub broker, ${IN_FLIGHT} requests in flight`,
    processes: [{ name: 'write manager', pid: service.pid }],
    run: (seconds, metered) =>
      metered(async () => resultOfLoop(await closedLoop({ inFlight: IN_FLIGHT, seconds }, produce))),
  }
}
