import { isatty } from 'node:tty'
import type { Command } from 'commander'
import { runExtraBroker } from './broker-command.js'
import type { CommandContext } from './command-context.js'
import { dataDirOption } from './data-dir-option.js'
import { databaseOpener } from '../supervisor/database-opener.js'
import { installedScripts } from '../supervisor/scripts.js'
import { makeSecretFile } from '../settings/secret-file.js'
import { type ClusterSettings, readSettings, type SettingsFlags } from '../settings/settings.js'
import { runCluster, type StartParts } from './start-command.js'
import { describeStatus } from './status-command.js'
import { stopCluster } from './stop-command.js'
import { stopSignals } from '../supervisor/stop-signals.js'

/** Load balancers, managers, brokers and PostgreSQL stop one after the other. */
const STOP_STEPS = 6

export function addStartCommand(program: Command, context: CommandContext): void {
  const { clock, terminal, guarded } = context
  program
    .command('start', { isDefault: true })
    .description('starts a whole cluster and runs it until Ctrl-C')
    .option(
      '--single',
      'runs everything in one process beside PostgreSQL, by default with one broker (SLUICE_SINGLE)',
    )
    .option(
      '--brokers <number>',
      'number of brokers (SLUICE_BROKER_COUNT; default: unchanged, or 3 in a new cluster); a higher number adds brokers',
    )
    .option('--read-managers <number>', 'read managers (SLUICE_READ_MANAGER_COUNT, 2)')
    .option('--write-managers <number>', 'write managers (SLUICE_WRITE_MANAGER_COUNT, 1)')
    .option(
      '--load-balancers <number>',
      'load balancers (SLUICE_LOAD_BALANCER_COUNT, 1), on the public port and those behind it',
    )
    .option('--port <number>', 'public port (SLUICE_PORT, 8080)')
    .option(
      '--inner-ports <first-last>',
      'range of ports for brokers, managers and PostgreSQL, such as 20000-20099 (SLUICE_INNER_PORTS)',
    )
    .addOption(dataDirOption())
    .option(
      '--access-control',
      'asks clients for keys, from now on; the first key is in the file admin.key of the data directory',
    )
    .allowExcessArguments()
    .action(async (flags: SettingsFlags & { readonly accessControl?: true }, command: Command) => {
      // `start` is what runs without a command: words that are none end here.
      const [word] = command.args
      if (word !== undefined) {
        const commands = program.commands.map((one) => one.name()).join(', ')
        program.error(`error: there is no command '${word}'; there are ${commands}`)
      }
      await guarded(async () => {
        const settings = readSettings(process.env, flags)
        const secretFile = await makeSecretFile(process.env)
        if (secretFile !== undefined) terminal.progress(`new cluster secret in ${secretFile}`)
        const stop = stopSignals(process, clock, terminal, hasTerminal())
        const parts = {
          ...startParts(settings, context),
          keepsBrokers: (flags.brokers ?? process.env['SLUICE_BROKER_COUNT'] ?? '').trim() === '',
          accessControl: flags.accessControl === true,
        }
        await runCluster(parts, stop.signal, (cluster) => stop.onSecond(() => cluster.killAll()))
        terminal.plain('stopped')
      })
      // With --single, a service that did not stop in time would keep this process alive.
      process.exit()
    })
}

export function addStopCommand(program: Command, { terminal, guarded }: CommandContext): void {
  program
    .command('stop')
    .description('stops the cluster of a data directory, as Ctrl-C does; exit code 1 when none runs')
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

/** Returns the command `sluice broker`, to which the broker administration commands are added. */
export function addBrokerCommand(program: Command, { clock, terminal, guarded }: CommandContext): Command {
  return program
    .command('broker')
    .description(
      'runs one more broker beside a running cluster, until Ctrl-C; it waits to be added by POST /broker',
    )
    .option('--port <number>', 'port of the broker')
    .addOption(dataDirOption())
    .action(async (flags: { readonly port?: string; readonly dataDir?: string }) => {
      // Not a required option for Commander, which would ask for it in the commands below `broker` too.
      if (flags.port === undefined) program.error("error: required option '--port <number>' not specified")
      await guarded(async () => {
        const settings = readSettings(process.env, flags)
        const stop = stopSignals(process, clock, terminal, hasTerminal())
        const { dataDirectory, port, databasePrefix } = settings
        const script = installedScripts().broker
        await runExtraBroker(
          {
            dataDirectory,
            port,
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

export function addStatusCommand(program: Command, { terminal, guarded }: CommandContext): void {
  program
    .command('status')
    .description('lists the processes of a cluster, and whether they run; exit code 1 when one does not')
    .addOption(dataDirOption())
    .action(async (flags: SettingsFlags) => {
      await guarded(() => {
        const { lines, running } = describeStatus(readSettings(process.env, flags).dataDirectory)
        for (const line of lines) terminal.plain(line)
        if (!running) process.exitCode = 1
      })
    })
}

export function startParts(settings: ClusterSettings, { terminal, clock }: CommandContext): StartParts {
  const openDatabases = databaseOpener(settings, terminal, clock)
  return { settings, scripts: installedScripts(), baseEnv: childEnv(), terminal, clock, openDatabases }
}

/** Whether standard input, output or error is a TTY. */
function hasTerminal(): boolean {
  return [0, 1, 2].some((descriptor) => isatty(descriptor))
}

/** Child processes inherit our environment, except for the variables of the IPC channel to our own parent. */
function childEnv(): Record<string, string> {
  return Object.fromEntries(
    Object.entries(process.env).flatMap(([name, value]) =>
      value === undefined || name.startsWith('NODE_CHANNEL') ? [] : [[name, value] as const],
    ),
  )
}
