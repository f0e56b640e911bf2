import { Sluice, type SluiceError } from '@sluice/client'
import type { Command } from 'commander'
import { adminKeyOf, readKeyFile } from '../../data-directory/admin-key.js'
import { httpAddress } from '../../supervisor/address.js'
import { readClusterFile } from '../../data-directory/cluster-file.js'
import { dataPaths } from '../../data-directory/data-paths.js'
import { readSettings } from '../../settings/settings.js'
import { table } from '../../terminal/text-table.js'
import { jsonText, printable } from '../../terminal/printable.js'

/** What the commands have that talk to a cluster, wherever it runs. */
export interface RemoteContext {
  readonly env: NodeJS.ProcessEnv
  /** Prints a line on standard output. */
  readonly say: (line: string) => void
  /** Runs an action; its failure is told in a few lines and makes the exit code 1. */
  readonly guarded: (action: () => Promise<void>) => Promise<void>
}

export interface RemoteFlags {
  readonly url?: string
  readonly dataDir?: string
  readonly keyFile?: string
  readonly caFile?: string
  readonly json?: true
}

/** People wait for these calls. Milliseconds. */
const TIMEOUT_MS = 15_000
/** Refusals that last until somebody does something: people are told at once. */
const LASTING = new Set(['NOT_ENOUGH_BROKERS', 'BROKER_UNREACHABLE', 'BROKER_IN_USE', 'PLAN_RUNNING'])

/**
 * Gives a command the flags that say which cluster it talks to.
 * @param action gets the arguments of the command behind its flags
 * @param descriptions.json what `--json` does, where there is more than an answer
 */
// eslint-disable-next-line @typescript-eslint/no-unnecessary-type-parameters -- callers say what Commander gives them
export function remoteCommand<Flags extends object, Arguments extends unknown[] = []>(
  command: Command,
  { env, guarded }: RemoteContext,
  action: (sluice: Sluice, flags: Flags & RemoteFlags, ...args: Arguments) => Promise<void>,
  { json = 'prints the answer as JSON, for programs' }: { readonly json?: string } = {},
): void {
  command
    .option('--url <address>', 'address of the cluster (SLUICE_URL; that of the data directory)')
    .option('--data-dir <path>', 'data directory of the cluster (SLUICE_DATA_DIR, ./.sluice)')
    .option('--key-file <path>', 'file with an access key (SLUICE_KEY; that of the data directory)')
    .option('--ca-file <path>', 'who may certify a cluster at an https address (SLUICE_TLS_CA_FILE)')
    .option('--json', json)
    .action((...given: unknown[]) =>
      guarded(async () => {
        // The last two are the flags and the command itself. A command above it may have taken flags that both know.
        const flags = (given.at(-1) as Command).optsWithGlobals<Flags & RemoteFlags>()
        const sluice = new Sluice(clusterAddress(flags, env), {
          key: accessKey(flags, env),
          timeoutMs: TIMEOUT_MS,
          caFile: flags.caFile ?? (env['SLUICE_TLS_CA_FILE']?.trim() || undefined),
          onRetry: throwLasting,
        })
        try {
          await action(sluice, flags, ...(given.slice(0, -2) as Arguments))
        } finally {
          await sluice.close()
        }
      }),
    )
}

/** Ends the repetition of a call. */
function throwLasting(error: SluiceError): void {
  if (LASTING.has(error.code)) throw error
}

/** The data directory of the cluster that a command talks to; undefined when the cluster was named by its address. */
export function localDirectory({ url, dataDir }: RemoteFlags, env: NodeJS.ProcessEnv): string | undefined {
  const { clusterUrl, dataDirectory } = readSettings(env, dataDir === undefined ? {} : { dataDir })
  return (url ?? clusterUrl) === '' ? dataDirectory : undefined
}

/** The address that was named, else that of the cluster in the data directory, else the usual one. */
export function clusterAddress({ url, dataDir }: RemoteFlags, env: NodeJS.ProcessEnv): string {
  const settings = readSettings(env, dataDir === undefined ? {} : { dataDir })
  const named = url ?? settings.clusterUrl
  if (named !== '') return named
  const state = readClusterFile(dataPaths(settings.dataDirectory).clusterFile)
  return httpAddress(state?.host ?? settings.host, state?.port ?? settings.port)
}

/**
 * The key that a command shows: as it was told, else the first key of the cluster in the data directory. It is no flag of its own,
 * since everybody on the machine can read those.
 * @throws Error when its file cannot be read
 */
function accessKey(flags: RemoteFlags, env: NodeJS.ProcessEnv): string | undefined {
  if (flags.keyFile !== undefined) return readKeyFile(flags.keyFile)
  const { accessKey: named } = readSettings(env, {})
  if (named !== '') return named
  const directory = localDirectory(flags, env)
  return directory === undefined ? undefined : adminKeyOf(dataPaths(directory), env)
}

/** What a command answers: rows for people, the first being the heading, or JSON for programs. */
export function printRows(
  { say }: RemoteContext,
  { json }: RemoteFlags,
  { rows, answer }: { readonly rows: readonly (readonly string[])[]; readonly answer: unknown },
): void {
  const lines = json === true ? [jsonText(answer)] : table(rows.map((row) => row.map(printable)))
  for (const line of lines) say(line)
}
