import { invariant } from '@sluice/foundation'
import type { Command } from 'commander'

const HELP_HEADING = 'Commands for help and completion:'

/**
 * The list of commands in `sluice --help`. Each summary fits on one line of 80 columns. A command's own help has its
 * full description and its exit codes. The saved surfaces of the releases expect `--strict` and `--url` in this list.
 */
const SUMMARIES: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'Commands to run Sluice:': {
    start: 'start a local cluster, or one machine of a larger cluster',
    stop: 'stop the cluster of a data directory gracefully',
    run: 'run a single process of a multi-machine cluster',
  },
  'Commands for messages and jobs:': {
    topic: 'create, list, change and delete topics',
    produce: 'publish messages from arguments, a file or standard input',
    consume: 'print the messages of a topic, and follow new ones',
    group: 'manage consumer groups, whose members share a topic',
    consumer: 'manage standalone consumers, which have no group',
    job: 'inspect, cancel and retry the jobs of a consumer group',
    delayed: 'list and cancel delayed messages',
    schedule: 'manage recurring schedules',
    forward: 'send each message of a topic to an HTTP endpoint',
    outbox: "set up the outbox and inbox in an application's database",
    relay: "publish the committed messages of an application's outbox",
  },
  'Commands to inspect a cluster:': {
    status: 'list the processes of the local cluster and their state',
    health: 'show the health verdict; --strict also counts single groups',
    watch: 'show a live view of brokers, partitions and consumer lag',
    why: 'explain a redelivery, a stall, a move or a dead process',
    events: 'show the audit trail',
    doctor: 'diagnose a cluster and its machine, and suggest fixes',
    sql: "run a read-only SQL query in a broker's database",
    'database-url': "print the connection string of a broker's database",
    bench: 'measure throughput and publish latency',
  },
  'Commands to operate a cluster:': {
    broker: 'manage brokers, or run an additional one',
    rebalance: 'spread replicas and leaders evenly over the brokers',
    key: 'create, list and revoke access keys (API keys)',
    client: 'manage registered producers and consumers',
    transaction: 'list and abort Kafka transactions, and free their ids',
    backup: 'back up a data directory, or a running cluster with --url',
    restore: 'restore a backup into a new data directory',
    verify: 'compare the replicas, and repair the damaged ones',
    recover: 'recover from a loss of quorum',
    'feature-level': 'show the feature level, or raise it after an upgrade',
    'upgrade-postgres': "upgrade a stopped cluster's embedded PostgreSQL",
  },
  [HELP_HEADING]: {
    completion: 'print a completion script for a shell',
  },
}

/** Groups, orders and summarises the program's commands. Call it after all of them have been added. */
export function groupCommands(program: Command): void {
  const ordered = Object.entries(SUMMARIES).flatMap(([heading, summaries]) =>
    Object.entries(summaries).map(([name, summary]) => {
      const command = program.commands.find((one) => one.name() === name)
      invariant(command !== undefined, `the help lists the unknown command ${name}`)
      return command.helpGroup(heading).summary(summary)
    }),
  )
  // Commander lists groups and commands in the order of this array.
  const commands = program.commands as Command[]
  commands.sort((one, other) => ordered.indexOf(one) - ordered.indexOf(other))
  program
    .commandsGroup(HELP_HEADING)
    .helpCommand('help [command]', "show a command's arguments, flags and exit codes")
    // The commands have already copied the configuration, so their own lists keep the arguments.
    .configureHelp({ ...program.configureHelp(), subcommandTerm: (command) => command.name() })
}
