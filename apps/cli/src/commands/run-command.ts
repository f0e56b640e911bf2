import { fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { constants } from 'node:os'
import { type Command, Option } from 'commander'
import { loadEnvFile } from '../settings/env-file.js'
import { allocatorSettings, nodeArguments } from '../supervisor/process-settings.js'
import { installedScripts } from '../supervisor/scripts.js'

interface RunContext {
  readonly env: NodeJS.ProcessEnv
  readonly notice: (text: string) => void
  readonly guarded: (action: () => Promise<void>) => Promise<void>
}

const PROGRAMS = {
  broker: 'broker',
  'write-manager': 'writeManager',
  'read-manager': 'readManager',
  'load-balancer': 'loadBalancer',
} as const

/** Adds `sluice run`, which runs one process of a cluster that spans several machines. */
export function addRunCommand(program: Command, { env, notice, guarded }: RunContext): void {
  program
    .command('run')
    .description(
      `run a single process of a multi-machine cluster until SIGTERM: ${Object.keys(PROGRAMS).join(', ')}`,
    )
    .usage('[options] <process>')
    // Declared as optional, because `--settings` takes all the words after it, including a trailing process name.
    .argument('[process]')
    .addOption(
      new Option(
        '--settings <path...>',
        'settings files in .env format; environment variables take precedence',
      ),
    )
    .action(async (given: string | undefined, flags: { readonly settings?: readonly string[] }) => {
      const settings = [...(flags.settings ?? [])]
      const name = given ?? (settings.length > 1 ? settings.pop() : undefined)
      if (name === undefined) program.error("error: missing required argument 'process'")
      const key = Object.entries(PROGRAMS).find(([known]) => known === name)?.[1]
      if (key === undefined)
        program.error(
          `error: unknown process '${name}'; the processes are ${Object.keys(PROGRAMS).join(', ')}`,
        )
      await guarded(async () => {
        loadSettingsFiles(settings, env, notice)
        process.exitCode = await runProgram(installedScripts()[key], name, { env, notice })
      })
    })
}

/** Adds the settings in the files of `--settings` to `env`. @throws Error if a file is missing or invalid */
export function loadSettingsFiles(
  paths: readonly string[],
  env: NodeJS.ProcessEnv,
  notice: (text: string) => void,
): void {
  for (const path of paths) {
    if (!existsSync(path)) throw new Error(`The settings file ${path} does not exist`)
    const { notices, failureToStart, failure = failureToStart } = loadEnvFile(path, env)
    for (const text of notices) notice(text)
    if (failure !== undefined) throw new Error(failure)
  }
}

/**
 * Runs a service with inherited stdio. It needs a child process, because V8 flags can be set only at startup.
 * @returns the child's exit code
 */
async function runProgram(
  script: string,
  kind: string,
  { env, notice }: Omit<RunContext, 'guarded'>,
): Promise<number> {
  const child = fork(script, {
    env: { ...allocatorSettings(kind), ...env },
    execArgv: [...nodeArguments(kind, env, notice)],
    stdio: 'inherit',
  })
  // Stop the child by closing the IPC channel. A forwarded signal would arrive twice if a terminal or systemd signals
  // both processes.
  const stop = (): void => {
    if (child.connected) child.disconnect()
  }
  for (const name of ['SIGTERM', 'SIGINT'] as const) process.on(name, stop)
  const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals | null]
  return code ?? 128 + constants.signals[signal!]
}
