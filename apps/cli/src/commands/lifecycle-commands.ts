import { isatty } from 'node:tty'
import type { Command } from 'commander'
import { runExtraBroker } from './broker-command.js'
import type { CommandContext } from './command-context.js'
import { dataDirOption } from './data-dir-option.js'
import { isMachineDirectory } from '../data-directory/cluster-file.js'
import { createNamedSecretFile } from '../data-directory/cluster-secret.js'
import { findRemoval } from '../machine/removal.js'
import { type MachineFlags, readMachineRequest } from '../settings/machine-request.js'
import { databaseOpener } from '../supervisor/database-opener.js'
import { installedScripts } from '../supervisor/scripts.js'
import { type ClusterSettings, readSettings, type SettingsFlags } from '../settings/settings.js'
import { runCluster, type StartParts } from './start-command.js'
import { describeMachine, describeStatus } from './status-command.js'
import { stopCluster } from './stop-command.js'
import { stopSignals } from '../supervisor/stop-signals.js'

/** `sluice stop` waits for this many stop timeouts: load balancers, managers, brokers and PostgreSQL, plus a margin. */
const STOP_STEPS = 6

export function addStartCommand(program: Command, context: CommandContext): void {
  const { clock, terminal, guarded } = context
  program
    .command('start', { isDefault: true })
    .description('start a local cluster, or one machine of a larger cluster, and run it until Ctrl-C')
    .option(
      '--address <host[:port]>',
      'run one machine of a cluster, which the others reach at this address (SLUICE_MACHINE_ADDRESS)',
    )
    .option(
      '--join <host[:port]>',
      'join the cluster of the machine at this address, or find it there after its addresses have changed (SLUICE_JOIN)',
    )
    .option(
      '--join-token-file <path>',
      "copy of the file join-token from that machine's data directory (SLUICE_JOIN_TOKEN_FILE)",
    )
    .option(
      '--tls <auto|accept|off>',
      "whether a machine uses a certificate from the cluster's own CA (SLUICE_MACHINE_TLS; default: unchanged, or auto in a new cluster)",
    )
    .option(
      '--single',
      'run all services in one process next to PostgreSQL, by default with one broker (SLUICE_SINGLE)',
    )
    .option(
      '--brokers <number>',
      'number of brokers (SLUICE_BROKER_COUNT; default: unchanged, or 3 in a new cluster); a higher number adds brokers',
    )
    .option('--read-managers <number>', 'number of read managers (SLUICE_READ_MANAGER_COUNT; default: 2)')
    .option('--write-managers <number>', 'number of write managers (SLUICE_WRITE_MANAGER_COUNT; default: 1)')
    .option(
      '--load-balancers <number>',
      'number of load balancers, which listen on the public port and the following ports (SLUICE_LOAD_BALANCER_COUNT; default: 1)',
    )
    .option('--port <number>', 'public port, to which clients connect (SLUICE_PORT; default: 8080)')
    .option(
      '--kafka-port <number|off>',
      'Kafka port of the first broker; the others use the following ports, and 0 picks free ports (SLUICE_KAFKA_PORT; default: 9092)',
    )
    .option(
      '--inner-ports <first-last>',
      'port range for brokers, managers and PostgreSQL, such as 20000-20099 (SLUICE_INNER_PORTS)',
    )
    .addOption(dataDirOption())
    .option(
      '--access-control',
      'require access keys from now on; the admin key is written to admin.key in the data directory',
    )
    .allowExcessArguments()
    .action(
      async (flags: SettingsFlags & MachineFlags & { readonly accessControl?: true }, command: Command) => {
        // `start` is the default command, so an unknown command arrives here as an argument.
        const [word] = command.args
        if (word !== undefined) {
          const commands = program.commands.map((one) => one.name()).join(', ')
          program.error(`error: unknown command '${word}'; the commands are ${commands}`)
        }
        await guarded(async () => {
          const settings = readSettings(process.env, flags)
          const machine = readMachineRequest(process.env, flags)
          const secretFile =
            machine.address === undefined ? await createNamedSecretFile(process.env) : undefined
          if (secretFile !== undefined) terminal.progress(`new cluster secret in ${secretFile}`)
          const stop = stopSignals(process, clock, terminal, hasTerminal())
          const parts = {
            ...startParts(settings, context),
            machine,
            keepsBrokers: (flags.brokers ?? process.env['SLUICE_BROKER_COUNT'] ?? '').trim() === '',
            accessControl: flags.accessControl === true,
          }
          await runCluster(parts, stop.signal, (cluster) => stop.onSecond(() => cluster.killAll()))
          terminal.plain('stopped')
        })
        // With --single, a service that did not stop in time would keep this process alive.
        process.exit()
      },
    )
}

export function addStopCommand(program: Command, { terminal, guarded }: CommandContext): void {
  program
    .command('stop')
    .description(
      'stop the cluster of a data directory gracefully, as Ctrl-C does; exits with 1 if it is not running',
    )
    .addOption(dataDirOption())
    .action(async (flags: SettingsFlags) => {
      await guarded(async () => {
        const { dataDirectory, stopTimeoutMs } = readSettings(process.env, flags)
        const { line, stopped } = await stopCluster(dataDirectory, stopTimeoutMs * STOP_STEPS)
        terminal.plain(line)
        if (!stopped) process.exitCode = 1
      })
    })
}

/** Returns the command, so that subcommands can be added to it. */
export function addBrokerCommand(program: Command, { clock, terminal, guarded }: CommandContext): Command {
  return program
    .command('broker')
    .description(
      'manage brokers; without a subcommand, run an additional broker next to the local cluster until Ctrl-C, ready to be added with `sluice broker add`',
    )
    .option('--port <number>', 'port of the additional broker')
    .addOption(dataDirOption())
    .action(async (flags: { readonly port?: string; readonly dataDir?: string }) => {
      // Not declared as a required option, because Commander would then also require it for the subcommands.
      if (flags.port === undefined) program.error("error: required option '--port <number>' not specified")
      await guarded(async () => {
        const settings = readSettings(process.env, flags)
        const stop = stopSignals(process, clock, terminal, hasTerminal())
        const { dataDirectory, port, kafkaPort, databasePrefix } = settings
        const script = installedScripts().broker
        await runExtraBroker(
          {
            dataDirectory,
            port,
            kafkaPort,
            databasePrefix,
            times: settings,
            script,
            baseEnv: childEnv(),
            terminal,
            clock,
          },
          stop.signal,
          (broker) => stop.onSecond(() => broker.kill()),
        )
        terminal.plain('stopped')
      })
    })
}

export function addStatusCommand(program: Command, { terminal, fetchBroker, guarded }: CommandContext): void {
  program
    .command('status')
    .description(
      'list the processes of the local cluster and their state; exits with 1 if any is not running',
    )
    .addOption(dataDirOption())
    .action(async (flags: SettingsFlags) => {
      await guarded(async () => {
        const { dataDirectory } = readSettings(process.env, flags)
        const { lines, running } = describeStatus(dataDirectory)
        for (const line of lines) terminal.plain(line)
        const removal = isMachineDirectory(dataDirectory)
          ? await findRemoval(dataDirectory, fetchBroker)
          : undefined
        if (removal !== undefined)
          for (const line of ['', removal.problem, removal.remedy]) terminal.plain(line)
        else if (running) for (const line of await describeMachine(dataDirectory)) terminal.plain(line)
        if (!running || removal !== undefined) process.exitCode = 1
      })
    })
}

export function startParts(settings: ClusterSettings, { terminal, clock }: CommandContext): StartParts {
  const openDatabases = databaseOpener(settings, terminal, clock)
  return { settings, scripts: installedScripts(), baseEnv: childEnv(), terminal, clock, openDatabases }
}

function hasTerminal(): boolean {
  return [0, 1, 2].some((descriptor) => isatty(descriptor))
}

/** Omits the variables of the IPC channel to this process's parent. */
function childEnv(): Record<string, string> {
  return Object.fromEntries(
    Object.entries(process.env).flatMap(([name, value]) =>
      value === undefined || name.startsWith('NODE_CHANNEL') ? [] : [[name, value] as const],
    ),
  )
}
