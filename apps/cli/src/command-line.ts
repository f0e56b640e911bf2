import { userInfo } from 'node:os'
import { isatty } from 'node:tty'
import { BUILD_VERSION, messageOf, systemClock } from '@sluice/foundation'
import addCompletion from '@bomb.sh/tab/commander'
import { Command, InvalidArgumentError } from 'commander'
import { addBackupCommands } from './backup/backup-commands.js'
import { runExtraBroker } from './broker-command.js'
import { brokerFetch } from './broker-fetch.js'
import { databaseOpener } from './database-opener.js'
import { loadEnvFile } from './env-file.js'
import { isInstalledPackage } from './installation.js'
import { recoverApply, recoverPlan } from './recover-command.js'
import { addKeyCommands } from './remote/key-commands.js'
import { addMessageCommands } from './remote/message-commands.js'
import { addOperatorCommands } from './remote/operator-commands.js'
import { Screen } from './remote/screen.js'
import { addTopicCommands } from './remote/topic-commands.js'
import { addRunCommand } from './run-command.js'
import { installedScripts } from './scripts.js'
import { makeSecretFile } from './secret-file.js'
import { type ClusterSettings, readSettings, type SettingsFlags } from './settings.js'
import { runCluster, type StartParts } from './start-command.js'
import { explainFailure } from './failure-text.js'
import { findDatabase, runSql } from './sql-command.js'
import { describeStatus } from './status-command.js'
import { stopCluster } from './stop-command.js'
import { stopSignals } from './stop-signals.js'
import { Terminal } from './terminal.js'
import { verify } from './verify-command.js'

/** Settings may be in a file `.env` in the working directory; the environment comes first. */
const envFile = loadEnvFile('.env', process.env, isInstalledPackage)

const clock = systemClock
const colour = process.stdout.isTTY && process.env['NO_COLOR'] === undefined
const terminal = new Terminal(process.stdout, clock, { colour })
/** For commands whose output is data. */
const notes = new Terminal(process.stderr, clock, { colour: colour && process.stderr.isTTY })
for (const notice of envFile.notices) notes.notice(notice)
if (envFile.failure !== undefined) {
  notes.failure(envFile.failure)
  process.exit(1)
}

const fetchBroker = brokerFetch(process.env)

/** Of input, output and errors. */
const hasTerminal = [0, 1, 2].some((descriptor) => isatty(descriptor))

/** The children get our environment, except what says how to reach a parent of ours. */
const baseEnv = Object.fromEntries(
  Object.entries(process.env).flatMap(([name, value]) =>
    value === undefined || name.startsWith('NODE_CHANNEL') ? [] : [[name, value] as const],
  ),
)

const program = new Command('sluice')
  .description('A pub/sub message broker on this machine.')
  .version(BUILD_VERSION, '-v, --version')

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
  .option('--data-dir <path>', 'directory that holds everything (SLUICE_DATA_DIR, ./.sluice)')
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
      const stop = stopSignals(process, clock, terminal, hasTerminal)
      const parts = {
        ...startParts(settings),
        keepsBrokers: (flags.brokers ?? process.env['SLUICE_BROKER_COUNT'] ?? '').trim() === '',
        accessControl: flags.accessControl === true,
      }
      await runCluster(parts, stop.signal, (cluster) => stop.onSecond(() => cluster.killAll()))
      terminal.plain('stopped')
    })
    // With --single, a service that did not stop in time would keep this process alive.
    process.exit()
  })

/** Load balancers, managers, brokers and PostgreSQL stop one after the other. */
const STOP_STEPS = 6

program
  .command('stop')
  .description('stops the cluster of a data directory, as Ctrl-C does; exit code 1 when none runs')
  .option('--data-dir <path>', 'data directory of the cluster (SLUICE_DATA_DIR, ./.sluice)')
  .action(async (flags: SettingsFlags) => {
    await guarded(async () => {
      const { dataDirectory, stopTimeoutMs } = readSettings(process.env, flags)
      const { line, stopped } = await stopCluster(dataDirectory, stopTimeoutMs * STOP_STEPS)
      terminal.plain(line)
      if (!stopped) process.exitCode = 1
    })
  })

const broker = program
  .command('broker')
  .description(
    'runs one more broker beside a running cluster, until Ctrl-C; it waits to be added by POST /broker',
  )
  .option('--port <number>', 'port of the broker')
  .option('--data-dir <path>', 'data directory of the cluster (SLUICE_DATA_DIR, ./.sluice)')
  .action(async (flags: { readonly port?: string; readonly dataDir?: string }) => {
    // Not a required option for Commander, which would ask for it in the commands below `broker` too.
    if (flags.port === undefined) program.error("error: required option '--port <number>' not specified")
    await guarded(async () => {
      const settings = readSettings(process.env, flags)
      const stop = stopSignals(process, clock, terminal, hasTerminal)
      const { dataDirectory, port, databasePrefix } = settings
      const script = installedScripts().broker
      await runExtraBroker(
        { dataDirectory, port, databasePrefix, times: settings, script, baseEnv, terminal, clock },
        stop.signal,
        (broker) => stop.onSecond(() => broker.kill()),
      )
      terminal.plain('stopped')
    })
  })

addRunCommand(program, {
  env: process.env,
  notice: (text) => notes.notice(text),
  guarded: (action) => guarded(action, notes),
})

program
  .command('status')
  .description('lists the processes of a cluster, and whether they run; exit code 1 when one does not')
  .option('--data-dir <path>', 'data directory of the cluster (SLUICE_DATA_DIR, ./.sluice)')
  .action(async (flags: SettingsFlags) => {
    await guarded(() => {
      const { lines, running } = describeStatus(readSettings(process.env, flags).dataDirectory)
      for (const line of lines) terminal.plain(line)
      if (!running) process.exitCode = 1
    })
  })

program
  .command('sql')
  .description('runs a query in the database of a broker, where the messages are rows of the view "messages"')
  .argument('<query>', 'one SELECT, VALUES, TABLE or WITH; it can change nothing')
  .option('--broker <number>', 'the broker whose database is asked (the first)', parseCount)
  .option('--rows <number>', 'rows shown at most', parseCount, 1000)
  .option('--data-dir <path>', 'data directory of the cluster (SLUICE_DATA_DIR, ./.sluice)')
  .action(
    async (query: string, flags: SettingsFlags & { readonly broker?: number; readonly rows: number }) => {
      await guarded(async () => {
        const { dataDirectory } = readSettings(process.env, flags)
        const lines = await runSql({ dataDirectory, query, brokerId: flags.broker, rowsMax: flags.rows })
        for (const line of lines) terminal.plain(line)
      })
    },
  )

program
  .command('database-url')
  .description("prints the connection string of a broker's database, including its password")
  .option('--broker <number>', 'the broker whose database it is (the first)', parseCount)
  .option('--data-dir <path>', 'data directory of the cluster (SLUICE_DATA_DIR, ./.sluice)')
  .action(async (flags: SettingsFlags & { readonly broker?: number }) => {
    await guarded(() => {
      const { dataDirectory } = readSettings(process.env, flags)
      terminal.plain(findDatabase({ dataDirectory, brokerId: flags.broker }).database)
    }, notes)
  })

program
  .command('verify')
  .description(
    'compares what the replicas of every partition have stored, and repairs what differs from the majority; ' +
      'exit code 1 when something was different, 2 when not everything could be compared',
  )
  .option('--topic <name>', 'only the partitions of this topic')
  .option('--broker <host:port...>', 'brokers to ask, instead of those of the data directory')
  .option('--data-dir <path>', 'data directory of the cluster (SLUICE_DATA_DIR, ./.sluice)')
  .action(async (flags: SettingsFlags & { readonly topic?: string; readonly broker?: string[] }) => {
    await guarded(async () => {
      const { dataDirectory } = readSettings(process.env, flags)
      const { lines, exitCode } = await verify({
        dataDirectory,
        brokers: flags.broker ?? [],
        topic: flags.topic,
        fetchBroker,
      })
      for (const line of lines) terminal.plain(line)
      process.exitCode = exitCode
    })
  })

const remoteContext = {
  env: process.env,
  say: (line: string) => terminal.plain(line),
  guarded: (action: () => void | Promise<void>) => guarded(action, notes),
}
addTopicCommands(program, remoteContext)
addKeyCommands(program, { ...remoteContext, clock, notes })
addMessageCommands(program, {
  ...remoteContext,
  notes,
  process,
  clock,
})

addOperatorCommands(program, broker, {
  ...remoteContext,
  clock,
  fetchBroker,
  alarm: (line) => terminal.failure(line),
  signals: process,
  output: process.stdout,
  screen: new Screen(process.stdout, { colour }),
  setExitCode: (code) => void (process.exitCode = code),
})

interface ApplyFlags {
  readonly plan: string
  readonly confirm?: string
  readonly operator?: string
}

const recover = program
  .command('recover')
  .description('gives brokers up that are lost for good, where too few are left for a majority')

recover
  .command('plan')
  .description(
    'asks the survivors what is left and writes a plan, which says what may be lost; changes nothing',
  )
  .option('--broker <host:port...>', 'the survivors, instead of the brokers that run from the data directory')
  .option('--data-dir <path>', 'data directory of the cluster (SLUICE_DATA_DIR, ./.sluice)')
  .option('--out <file>', 'where the plan is written (./sluice-recovery-<id>.json)')
  .action(async (flags: SettingsFlags & { readonly broker?: string[]; readonly out?: string }) => {
    await guarded(async () => {
      const { dataDirectory } = readSettings(process.env, flags)
      const lines = await recoverPlan({
        dataDirectory,
        brokers: flags.broker ?? [],
        file: flags.out,
        fetchBroker,
      })
      for (const line of lines) terminal.plain(line)
    })
  })

recover
  .command('apply')
  .description(
    'carries a plan out, unless it does not fit any more; may be run again when it was interrupted',
  )
  .requiredOption('--plan <file>', 'the plan')
  .option('--confirm <id>', 'the id of the plan: what it says may be lost is accepted')
  .option('--operator <name>', 'who answers for it, for the audit trail (the user that runs this)')
  .option('--data-dir <path>', 'data directory of the cluster (SLUICE_DATA_DIR, ./.sluice)')
  .action(async (flags: SettingsFlags & ApplyFlags) => {
    await guarded(async () => {
      await recoverApply({
        dataDirectory: readSettings(process.env, flags).dataDirectory,
        file: flags.plan,
        confirm: flags.confirm,
        operator: flags.operator ?? userInfo().username,
        say: (line) => terminal.plain(line),
        fetchBroker,
      })
    })
  })

addBackupCommands(program, {
  settingsOf: (flags) => readSettings(process.env, flags),
  startParts,
  fetchBroker,
  guarded,
})

/** `sluice completion bash` and others, from the commands above. */
addCompletion(program, { completionCommandName: 'completion' })

await program.parseAsync()

function parseCount(text: string): number {
  const count = Number(text)
  if (!Number.isSafeInteger(count) || count < 1 || count > 1_000_000)
    throw new InvalidArgumentError('a number from 1 to 1000000')
  return count
}

/** Failures are told in a few lines; the stack of a mistake of ours is shown when SLUICE_LOG_LEVEL is debug. */
async function guarded(action: () => void | Promise<void>, out = terminal): Promise<void> {
  try {
    await action()
  } catch (error) {
    for (const line of explainFailure(error)) out.failure(line)
    if (process.env['SLUICE_LOG_LEVEL'] === 'debug' && error instanceof Error)
      out.plain(error.stack ?? messageOf(error))
    process.exitCode = 1
  }
}

function startParts(settings: ClusterSettings): StartParts {
  const openDatabases = databaseOpener(settings, terminal, clock)
  return { settings, scripts: installedScripts(), baseEnv, terminal, clock, openDatabases }
}
