import { withBrokerMemory } from '../behind/broker-memory.js'
import { startMeasuredCluster } from '../bench/measured-cluster.js'
import { reportGoal } from '../goal.js'
import { keepsUpWith } from '../kafka/baseline.js'
import { batchComparisons, publishComparisons } from '../kafka/comparisons.js'
import { kcatProgram } from '../kafka/kcat.js'
import { loadConnections } from '../kafka/many-connections.js'
import { compare, type Rounds, verdict } from '../kafka/rounds.js'
import { print } from '../output.js'
import { rabbitmq } from '../peers/servers/rabbitmq.js'
import type { RunContext } from '../runner.js'
import { sized } from '../smoke.js'

interface Flags extends Rounds {
  readonly baseline?: string
}

const CONNECTIONS = sized(500, 10)
const BROKER_MB_MAX = 300
/** The duration of the load with many connections, in multiples of `--seconds`. */
const CONNECTIONS_DURATIONS = 5

export async function run(flags: Flags, context: RunContext): Promise<boolean> {
  kcatProgram()
  if (flags.baseline === undefined) await compareClients(flags, context)
  else reportGoal(await keepsUpWith(flags.baseline, flags, context.closers, context.signal))
  return true
}

async function compareClients(flags: Flags, { closers, signal }: RunContext): Promise<void> {
  rabbitmq.checkInstalled?.()
  const cluster = await startMeasuredCluster({ brokers: 3, closers })
  // This load comes first, because a broker keeps the memory that the batch loads allocate.
  const { brokerMb, published, delivered } = await loadConnections(cluster, {
    count: CONNECTIONS,
    seconds: CONNECTIONS_DURATIONS * flags.seconds,
  })
  print(`${CONNECTIONS} connections to one broker published ${published} messages and received ${delivered}`)
  const comparisons = [
    ...(await publishComparisons(cluster, closers, signal)),
    ...(await batchComparisons(cluster, closers, signal)),
  ]
  const measured = await withBrokerMemory(cluster.running, () => compare(comparisons, flags, signal))
  print(
    `largest broker with ${CONNECTIONS} active connections: ${brokerMb} MB (under ${BROKER_MB_MAX} MB: ${verdict(brokerMb < BROKER_MB_MAX)})`,
  )
  reportGoal(brokerMb < BROKER_MB_MAX)
  print(`largest broker during the rounds: ${measured.brokerMb} MB`)
}
