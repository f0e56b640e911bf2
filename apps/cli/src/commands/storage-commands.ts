import type { Command } from 'commander'
import type { CommandContext } from './command-context.js'
import { dataDirOption } from './data-dir-option.js'
import { readSettings, type SettingsFlags } from '../settings/settings.js'
import { databaseOpener } from '../supervisor/database-opener.js'
import { findDatabase, runSql } from './sql-command.js'
import { runPostgresUpgrade } from './upgrade-postgres-command.js'
import { verify } from './verify/verify-command.js'
import { showProgress } from './verify/verify-progress.js'
import { interruption } from './remote/message-context.js'
import { countUpTo } from './remote/quantity.js'

const parseCount = countUpTo(1_000_000)

export function addStorageCommands(
  program: Command,
  { process, terminal, notes, clock, fetchBroker, guarded }: CommandContext,
): void {
  program
    .command('sql')
    .description(
      'run a read-only SQL query in a broker\'s database, where the view "messages" has one row per message',
    )
    .argument('<query>', 'one SELECT, VALUES, TABLE or WITH statement')
    .option(
      '--broker <number>',
      'id of the broker whose database is queried (default: a live one that has every partition)',
      parseCount,
    )
    .option('--rows <number>', 'maximum number of rows to show', parseCount, 1000)
    .addOption(dataDirOption())
    .action(
      async (query: string, flags: SettingsFlags & { readonly broker?: number; readonly rows: number }) => {
        await guarded(async () => {
          const settings = readSettings(process.env, flags)
          const lines = await runSql({
            dataDirectory: settings.dataDirectory,
            openDatabases: databaseOpener(settings, notes, clock),
            query,
            brokerId: flags.broker,
            rowsMax: flags.rows,
          })
          for (const line of lines) terminal.plain(line)
        })
      },
    )

  program
    .command('database-url')
    .description("print the connection string of a broker's database, including its password")
    .option('--broker <number>', 'id of the broker (default: the first broker)', parseCount)
    .addOption(dataDirOption())
    .action(async (flags: SettingsFlags & { readonly broker?: number }) => {
      await guarded(() => {
        const { dataDirectory } = readSettings(process.env, flags)
        terminal.plain(findDatabase({ dataDirectory, brokerId: flags.broker }).database)
      }, notes)
    })

  program
    .command('upgrade-postgres')
    .description(
      "copy a stopped cluster's databases to the embedded PostgreSQL's major version, verify the copy, and switch to it",
    )
    .addOption(dataDirOption())
    .action(async (flags: SettingsFlags) => {
      await guarded(() => runPostgresUpgrade(readSettings(process.env, flags), terminal))
    })

  program
    .command('verify')
    .description(
      'check the messages and the state of every partition and the metadata, and repair the replicas that are damaged or differ from the majority; ' +
        'exits with 1 if replicas differed or were damaged, or with 2 if some could not be compared or the command was interrupted',
    )
    .option('--topic <name>', 'verify only the partitions of this topic')
    .option(
      '--skip-lost',
      'permanently give up the messages that are damaged on every replica, so that consumers continue after them; with --topic, also give up its damaged state, which may run finished and cancelled jobs',
    )
    .option(
      '--keep-broker <number>',
      "with --topic and --skip-lost: if a partition's state is damaged on every replica, keep this broker's, and overwrite the others' even where it is intact",
      parseCount,
    )
    .option(
      '--broker <host:port...>',
      'addresses of the brokers (default: the brokers running from the data directory)',
    )
    .addOption(dataDirOption())
    .action(
      async (
        flags: SettingsFlags & {
          readonly topic?: string
          readonly broker?: string[]
          readonly skipLost?: true
          readonly keepBroker?: number
        },
      ) => {
        await guarded(async () => {
          const { dataDirectory } = readSettings(process.env, flags)
          const { lines, exitCode } = await verify({
            dataDirectory,
            brokers: flags.broker ?? [],
            topic: flags.topic,
            skipsLost: flags.skipLost === true,
            keptBroker: flags.keepBroker,
            fetchBroker,
            signal: interruption({ process }),
            showProgress: (all) => showProgress({ process, notes, clock }, all),
          })
          for (const line of lines) terminal.plain(line)
          process.exitCode = exitCode
        })
      },
    )
}
