import { Command, InvalidArgumentError, Option } from 'commander'
import { Cluster, countBrokers, isRunning } from './cluster.js'
import { clusterAddress } from './cluster-address.js'
import { freePorts } from './free-ports.js'
import { type NodeSettings, runNode } from './log-node.js'
import { LoggingSystem, type SystemSettings } from './logging-system.js'
import type { TimeServer } from './ntp.js'
import { describeProof, type ProofSettings, prove } from './proof.js'
import { WINDOW_MS_MAX } from './record-log.js'

/** The log has a replica on every broker, and this is Sluice's maximum replication factor. */
const NODES_MAX = 9

const program = new Command('example:logging').description('A distributed logging system on Sluice.')

interface StartFlags extends Omit<SystemSettings, 'url' | 'ports'> {
  readonly url?: string
  readonly nodes?: number
  readonly port: number
}

program
  .command('start', { isDefault: true })
  .description('start one log node per broker, and a cluster if none is running; stop with Ctrl-C')
  .option(
    '--nodes <number>',
    'number of log nodes and brokers (default: unchanged, or 3 in a new cluster)',
    wholeNumber(1, NODES_MAX),
  )
  .option('--port <number>', 'port of the first node; 0 picks free ports', wholeNumber(0, 65_000), 8001)
  .option(
    '--url <address>',
    'address of an existing cluster (default: SLUICE_URL, or SLUICE_PORT on this machine)',
  )
  .option('--ntp <host:port>', "NTP server (default: use this machine's clock as the reference)", timeServer)
  .option('--clock-errors <ms,ms,…>', 'artificial clock error of each node, for demos', numbers, [])
  .addOption(topicOption())
  .addOption(acksOption())
  .addOption(windowOption())
  .addOption(retentionOption())
  .action(async ({ nodes, port, ...flags }: StartFlags) => {
    const stopped = stopSignal()
    const { url, isExisting } = clusterAddress(flags.url)
    const isRunningAlready = isExisting || (await isRunning(url))
    const cluster = isRunningAlready ? undefined : await startCluster(url, nodes)
    try {
      const brokers = await countBrokers(url)
      if (brokers > NODES_MAX || (nodes ?? brokers) !== brokers)
        throw new Error(
          `The cluster has ${brokers} brokers. The example needs exactly one log node per broker, and supports at most ${NODES_MAX}.`,
        )
      const ports =
        port === 0 ? await freePorts(brokers) : Array.from({ length: brokers }, (_, i) => port + i)
      const system = await LoggingSystem.start({ ...flags, url, ports })
      const { retentionDays: days } = flags
      console.log(
        days === undefined
          ? 'Records are kept forever. Use --retention-days to set a limit.'
          : `Records are deleted after ${days} ${days === 1 ? 'day' : 'days'}.`,
      )
      console.log(`The log is at ${system.urls.join(' ')} (press Ctrl-C to stop)`)
      await stopped
      await system.stop()
    } finally {
      await cluster?.stop()
    }
  })

program
  .command('prove')
  .description('kill the primary under load, and count lost, duplicated and reordered records')
  .option('--records <number>', 'number of records per run', wholeNumber(300, 60_000), 30_000)
  .option('--runs <number>', 'how many of the three failure scenarios to run', wholeNumber(1, 3), 3)
  .option('--json', 'print the results as JSON')
  .action(async ({ json, ...settings }: ProofSettings & { readonly json?: true }) => {
    const proof = await prove(settings, stopSignal())
    console.log(json === true ? JSON.stringify(proof) : describeProof(proof))
    if (!proof.holds) process.exitCode = 1
  })

interface NodeFlags extends Omit<NodeSettings, 'url'> {
  readonly url?: string
}

program
  .command('node')
  .description('run a single log node next to a broker, on any machine')
  .requiredOption(
    '--id <number>',
    "position of the node's broker in the cluster, starting at 1",
    wholeNumber(1, 9),
  )
  .requiredOption('--urls <address,address,…>', 'addresses of all nodes, in order of id', (urls) =>
    urls.split(','),
  )
  .option('--url <address>', 'address of the cluster (default: SLUICE_URL, or SLUICE_PORT on this machine)')
  .requiredOption('--ntp <host:port>', 'NTP server', timeServer)
  .option('--clock-error <ms>', 'artificial clock error, for demos', Number, 0)
  .addOption(topicOption())
  .addOption(acksOption())
  .addOption(windowOption())
  .addOption(retentionOption())
  .action(({ url, ...flags }: NodeFlags) => runNode({ ...flags, url: clusterAddress(url).url }))

function topicOption(): Option {
  return new Option('--topic <name>', 'topic that holds the log').default('logs')
}

function acksOption(): Option {
  return new Option(
    '--acks <level>',
    'acknowledge a record once a majority has stored it, or once the primary has',
  )
    .choices(['quorum', 'leader'])
    .default('quorum')
}

function windowOption(): Option {
  return new Option(
    '--window-ms <ms>',
    'reordering window: how long to wait for records with earlier timestamps',
  )
    .argParser(wholeNumber(1, WINDOW_MS_MAX))
    .default(1000)
}

function retentionOption(): Option {
  return new Option(
    '--retention-days <days>',
    'delete records this long after they were stored (default: keep them forever)',
  ).argParser(wholeNumber(1, 36_500))
}

function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (Number.isInteger(value) && value >= min && value <= max) return value
    throw new InvalidArgumentError(`It must be an integer from ${min} to ${max}.`)
  }
}

function numbers(text: string): readonly number[] {
  const values = text.split(',').map(Number)
  if (values.every(Number.isFinite)) return values
  throw new InvalidArgumentError('It must be a comma-separated list of numbers.')
}

function timeServer(text: string): TimeServer {
  const match = /^([^:]+)(?::(\d{1,5}))?$/.exec(text)
  if (match === null) throw new InvalidArgumentError('It must be a host, or host:port.')
  return { host: match[1]!, port: Number(match[2] ?? 123) }
}

/** Resolves on SIGINT or SIGTERM, instead of exiting, so that the program can stop its child processes first. */
function stopSignal(): Promise<void> {
  return new Promise((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => resolve())
  })
}

async function startCluster(url: string, brokers: number | undefined): Promise<Cluster> {
  console.log('Starting a Sluice cluster …')
  const more = brokers === undefined ? [] : ['--brokers', String(brokers)]
  return Cluster.start(url, ['--port', new URL(url).port || '80', ...more])
}

await program.parseAsync().catch((error: unknown) => {
  console.error((error as Error).message)
  process.exit(1)
})
