import { type Command, InvalidArgumentError } from 'commander'
import type { CommandContext } from './command-context.js'
import { dataDirOption } from './data-dir-option.js'
import { readSettings, type SettingsFlags } from '../settings/settings.js'
import { findDatabase, runSql } from './sql-command.js'
import { verify } from './verify-command.js'

/** Adds the commands that inspect what the brokers have stored: `sql`, `database-url` and `verify`. */
export function addStorageCommands(
  program: Command,
  { terminal, notes, fetchBroker, guarded }: CommandContext,
): void {
  program
    .command('sql')
    .description(
      'runs a query in the database of a broker, where the messages are rows of the view "messages"',
    )
    .argument('<query>', 'one SELECT, VALUES, TABLE or WITH; it can change nothing')
    .option('--broker <number>', 'the broker whose database is asked (the first)', parseCount)
    .option('--rows <number>', 'rows shown at most', parseCount, 1000)
    .addOption(dataDirOption())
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
    .addOption(dataDirOption())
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
    .addOption(dataDirOption())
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
}

function parseCount(text: string): number {
  const count = Number(text)
  if (!Number.isSafeInteger(count) || count < 1 || count > 1_000_000)
    throw new InvalidArgumentError('a number from 1 to 1000000')
  return count
}
