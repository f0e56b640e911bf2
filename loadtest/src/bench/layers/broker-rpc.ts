import { encodeRecordBatch } from '@sluice/domain'
import { systemClock } from '@sluice/foundation'
import { closedLoop } from '../../closed-loop.js'
import { sampleMessage } from '../../produce-scenario.js'
import { withTopic } from '../../storage/fed-topic.js'
import type { MeasuredCluster } from '../measured-cluster.js'
import { resultOfLoop, type Work } from '../work.js'

const IN_FLIGHT = 64
const TIMEOUT_MS = 30_000

/** A workload that publishes directly to the brokers over RPC, bypassing the load balancer and write manager. */
export function brokerWork({ running, processes }: MeasuredCluster): Work {
  const value = Buffer.from(sampleMessage)
  const timestamp = systemClock.now()
  const batch = encodeRecordBatch({ records: [{ timestamp, key: null, value, headers: [] }] })
  return {
    name: 'broker',
    title: `brokers over RPC, ${IN_FLIGHT} single-message batches in flight`,
    processes: processes.filter(({ name }) => name === 'brokers' || name === 'PostgreSQL'),
    run: (seconds, metered) =>
      withTopic(running, 1, ({ client, groupIds }) =>
        metered(async () =>
          resultOfLoop(
            await closedLoop({ inFlight: IN_FLIGHT, seconds }, () =>
              client.partitions.produce(groupIds[0]!, batch, { timeoutMs: TIMEOUT_MS }),
            ),
          ),
        ),
      ),
  }
}
