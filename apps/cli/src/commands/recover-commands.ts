import { userInfo } from 'node:os'
import type { Command } from 'commander'
import type { CommandContext } from './command-context.js'
import { dataDirOption } from './data-dir-option.js'
import { recoverApply, recoverPlan } from './recover-command.js'
import { readSettings, type SettingsFlags } from '../settings/settings.js'

interface ApplyFlags {
  readonly plan: string
  readonly confirm?: string
  readonly operator?: string
}

export function addRecoverCommands(
  program: Command,
  { terminal, fetchBroker, guarded }: CommandContext,
): void {
  const recover = program
    .command('recover')
    .description('gives brokers up that are lost for good, where too few are left for a majority')

  recover
    .command('plan')
    .description(
      'asks the survivors what is left and writes a plan, which says what may be lost; changes nothing',
    )
    .option(
      '--broker <host:port...>',
      'the survivors, instead of the brokers that run from the data directory',
    )
    .addOption(dataDirOption())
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
    .addOption(dataDirOption())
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
}
