import addCompletion from '@bomb.sh/tab/commander'
import { BUILD_VERSION } from '@sluice/foundation'
import { Command } from 'commander'
import { addBackupCommands } from './commands/backup-commands.js'
import { createCommandContext } from './commands/command-context.js'
import { loadEnvFile } from './settings/env-file.js'
import { groupCommands } from './help-groups.js'
import { isInstalledPackage } from './installation.js'
import { unknownFlagAdvice } from './flag-advice.js'
import {
  addBrokerCommand,
  addStartCommand,
  addStatusCommand,
  addStopCommand,
} from './commands/lifecycle-commands.js'
import { addRecoverCommands } from './commands/recover-commands.js'
import { addKeyCommands } from './commands/remote/key-commands.js'
import { addMessageCommands } from './commands/remote/message-commands.js'
import { addOperatorCommands } from './commands/remote/operator-commands.js'
import { Screen } from './terminal/screen.js'
import { addTopicCommands } from './commands/remote/topic-commands.js'
import { addRunCommand } from './commands/run-command.js'
import { addStorageCommands } from './commands/storage-commands.js'

export async function runCommandLine(): Promise<void> {
  const { notices, failure, failureToStart } = loadEnvFile('.env', process.env, isInstalledPackage)
  const context = createCommandContext()
  for (const notice of notices) context.notes.notice(notice)
  const exitOn = (reason: string | undefined): void => {
    if (reason === undefined) return
    context.notes.failure(reason)
    process.exit(1)
  }
  exitOn(failure)
  await createProgram(context)
    .hook('preAction', (program, command) => {
      if (command.parent === program && ['start', 'run'].includes(command.name())) exitOn(failureToStart)
    })
    .parseAsync()
}

export function createProgram(context = createCommandContext()): Command {
  const { process, clock, colour, terminal, notes, fetchBroker, guarded } = context
  const remoteContext = {
    env: process.env,
    say: (line: string) => terminal.plain(line),
    guarded: (action: () => void | Promise<void>) => guarded(action, notes),
  }
  const program = new Command('sluice')
    .description('Run and manage Sluice, a pub/sub message broker.')
    .version(BUILD_VERSION, '-v, --version')
    .configureOutput({ outputError: (text, write) => write(text + unknownFlagAdvice(text)) })
    .hook('preAction', (_, command) => context.setFlags(command.optsWithGlobals()))

  addStartCommand(program, context)
  addStopCommand(program, context)
  const broker = addBrokerCommand(program, context)
  addRunCommand(program, { ...remoteContext, notice: (text) => notes.notice(text) })
  addStatusCommand(program, context)
  addStorageCommands(program, context)
  addTopicCommands(program, { ...remoteContext, notice: (line) => notes.notice(line) })
  addKeyCommands(program, { ...remoteContext, clock, notes, process })
  addMessageCommands(program, { ...remoteContext, notes, process, clock })
  addOperatorCommands(program, broker, {
    ...remoteContext,
    clock,
    fetchBroker,
    alarm: (line) => terminal.failure(line),
    notice: (line) => notes.notice(line),
    signals: process,
    output: process.stdout,
    screen: new Screen(process.stdout, { colour }),
    setExitCode: (code) => void (process.exitCode = code),
  })
  addRecoverCommands(program, context)
  addBackupCommands(program, context)
  // Must be the last command: it derives the completions from the commands above.
  addCompletion(program, { completionCommandName: 'completion' })
  groupCommands(program)
  return program
}
