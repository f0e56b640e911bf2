import { existsSync } from 'node:fs'
import { type Command, Option } from 'commander'
import { requireServerPlatform } from '../platform.js'
import type { CommandContext } from './command-context.js'
import { isMachineDirectory } from '../data-directory/cluster-file.js'
import { dataPaths } from '../data-directory/data-paths.js'
import { startParts } from './lifecycle-commands.js'
import { addConnectionOptions, connect, type RemoteFlags } from './remote/remote-command.js'
import { loadSettingsFiles } from './run-command.js'
import { readSettings, type SettingsFlags } from '../settings/settings.js'
import { counted } from '../terminal/amount-text.js'

interface BackupFlags extends RemoteFlags {
  readonly incremental?: string
  readonly allowIncomplete?: true
}

interface RestoreFlags extends SettingsFlags {
  readonly check?: true
  readonly allowIncomplete?: true
  readonly thisBroker?: true
  readonly settings?: readonly string[]
}

/** How long one request of an online backup is retried, so that the backup outlasts a leader change or a restart. */
const REQUEST_TIMEOUT_MS = 60_000
const EXIT_INCOMPLETE = 2

export function addBackupCommands(program: Command, context: CommandContext): void {
  const backup = program
    .command('backup')
    .description(
      'back up a running cluster through its API (with --url, or on one of its machines), or else the cluster in a data directory',
    )
    .argument('<directory>', 'new or empty directory for the backup')
    .option('--incremental <earlier>', 'transfer only the messages that this earlier online backup lacks')
    .option(
      '--allow-incomplete',
      'take an online backup without the damaged data that no replica has; lists that data, and exits with 2 if there is any',
    )
  addConnectionOptions(
    backup,
    'URL of a running cluster, for an online backup (SLUICE_URL, if the data directory has no cluster)',
  )
  backup.action((target: string, flags: BackupFlags) =>
    context.guarded(() => (wantsOnline(flags) ? backUpOnline : backUpDirectory)(target, flags, context)),
  )

  program
    .command('restore')
    .description('restore a backup into a new data directory, and start the cluster once to verify it')
    .argument('<directory>', 'directory of the backup')
    .option(
      '--check',
      'verify the checksums of the backup without restoring it; exits with 2 if the backup is incomplete',
    )
    .option('--allow-incomplete', 'restore a backup although it lacks damaged data')
    .option('--data-dir <path>', 'data directory of the new cluster (SLUICE_DATA_DIR; default: ./.sluice)')
    .option('--single', 'restore for `sluice start --single`, by default into one broker (SLUICE_SINGLE)')
    .option('--brokers <number>', 'number of brokers for an online backup (SLUICE_BROKER_COUNT; default: 3)')
    .addOption(
      new Option(
        '--this-broker',
        'restore the share of an online backup that belongs to one broker of a new multi-machine cluster, which its settings describe',
      ).conflicts(['dataDir', 'single', 'brokers']),
    )
    .option('--settings <path...>', 'settings files in .env format, as for `sluice run`')
    .action((source: string, flags: RestoreFlags) => context.guarded(() => restore(source, flags, context)))
}

/** SLUICE_URL alone does not override a local cluster. */
function wantsOnline(flags: BackupFlags): boolean {
  if (flags.url !== undefined || flags.incremental !== undefined || flags.allowIncomplete === true)
    return true
  const { clusterUrl, dataDirectory } = readSettings(process.env, flags)
  // A machine's directory holds only a part of its cluster.
  if (isMachineDirectory(dataDirectory)) return true
  return clusterUrl !== '' && !existsSync(dataPaths(dataDirectory).clusterFile)
}

async function backUpOnline(
  target: string,
  flags: BackupFlags,
  { terminal, clock, process }: CommandContext,
): Promise<void> {
  const online = await import('../backup/online/online-backup.js')
  const { HttpClusterReader } = await import('../backup/online/cluster-reader.js')
  const client = connect(flags, process.env, { timeoutMs: REQUEST_TIMEOUT_MS })
  try {
    const reader = new HttpClusterReader(client, { allowsIncomplete: flags.allowIncomplete === true })
    const options = { reader, target, clock, earlier: flags.incremental }
    const { partitionCount, bytes, reusedBytes } = await online.backUpOnline({
      ...options,
      onRetry: (obstacle) => terminal.notice(`reading the partitions again, because ${obstacle}`),
    })
    const reused =
      flags.incremental === undefined
        ? ''
        : `; ${megabytes(reusedBytes)} are shared with ${flags.incremental}`
    terminal.plain(
      `Backed up ${counted(partitionCount, 'partition')} with ${megabytes(bytes)} to ${target}${reused}.`,
    )
    await warnIfTorn(target, terminal)
    if (await reportOmissions(target, terminal)) process.exitCode = EXIT_INCOMPLETE
  } finally {
    await client.close()
  }
}

async function backUpDirectory(target: string, flags: BackupFlags, context: CommandContext): Promise<void> {
  const { backUpCluster } = await import('../backup/cluster-backup.js')
  const settings = readSettings(process.env, flags)
  const { openDatabases, terminal, clock } = startParts(settings, context)
  const { bytes, pausedMs } = await backUpCluster({
    dataDirectory: settings.dataDirectory,
    target,
    openDatabases: (paths) => openDatabases(paths, undefined, () => undefined),
    clock,
  })
  const paused = pausedMs === undefined ? '' : `; the brokers were paused for ${pausedMs} ms`
  terminal.plain(`Backed up ${megabytes(bytes)} to ${target}${paused}.`)
  if (!(await reportOmissions(target, terminal))) return
  terminal.plain(
    'Keep the data directory. Run "sluice verify" on the running cluster, and then take a new backup.',
  )
  context.process.exitCode = EXIT_INCOMPLETE
}

async function restore(source: string, flags: RestoreFlags, context: CommandContext): Promise<void> {
  const { terminal, fetchBroker } = context
  loadSettingsFiles(flags.settings ?? [], process.env, (text) => terminal.notice(text))
  const { BackupError, checkFiles, isOnline, readManifest } = await import('../backup/manifest.js')
  const manifest = readManifest(source)
  if (!isOnline(manifest) && (flags.brokers !== undefined || flags.thisBroker === true))
    throw new BackupError(
      `${source} is a backup of a data directory, which keeps its brokers: --brokers and --this-broker need an online backup`,
    )
  await checkFiles(source, manifest)
  const isIncomplete = await reportOmissions(source, terminal)
  if (!isIncomplete) terminal.plain(`The backup of ${manifest.made_at} is intact.`)
  await warnIfTorn(source, terminal)
  if (isIncomplete && flags.allowIncomplete !== true) {
    if (flags.check !== true)
      throw new BackupError('nothing was restored: add --allow-incomplete to restore the rest')
    context.process.exitCode = EXIT_INCOMPLETE
  }
  if (flags.check === true) return
  requireServerPlatform()
  terminal.notice(
    'Delayed messages and schedule ticks that became due after the backup will be published again, with the header possible-duplicate. ' +
      'An inbox does not skip them. Cancellations made after the backup are lost, and access keys that were revoked since are valid again.',
  )
  const { openContents } = await import('../backup/online/backup-contents.js')
  if (isOnline(manifest) && flags.thisBroker === true) {
    const { restoreBroker } = await import('@sluice/broker')
    const { brokerId, replicaCount } = await restoreBroker(process.env, await openContents(source, manifest))
    terminal.plain(
      `Restored ${counted(replicaCount, 'replica')} on broker ${brokerId}. Restore the other brokers too, and start the cluster.`,
    )
    return
  }
  const settings = readSettings(process.env, flags)
  // The databases come from the backup, so use a cached PostgreSQL directory without broker databases.
  const { openDatabases } = startParts({ ...settings, brokerCount: 0 }, context)
  const start = { ...startParts(settings, context), openDatabases }
  const parts = { source, start, fetchBroker }
  if (isOnline(manifest))
    await (
      await import('../backup/online/online-restore.js')
    ).restoreOnline(await openContents(source, manifest), parts, manifest.access_control)
  else await (await import('../backup/cluster-restore.js')).restoreCluster({ ...parts, manifest })
  terminal.plain(`Restored into ${settings.dataDirectory}. Start it with the same settings as before.`)
}

/** Returns true if the backup lacks damaged data. */
async function reportOmissions(directory: string, terminal: CommandContext['terminal']): Promise<boolean> {
  const { isOnline, readManifest } = await import('../backup/manifest.js')
  const { describeOmissions } = await import('../backup/online/omissions.js')
  const manifest = readManifest(directory)
  const lines = isOnline(manifest) ? describeOmissions(manifest) : (manifest.omitted ?? [])
  if (lines.length > 0) terminal.plain('The backup is INCOMPLETE. It lacks this damaged data:')
  for (const line of lines) terminal.plain(`  ${line}`)
  return lines.length > 0
}

async function warnIfTorn(directory: string, terminal: CommandContext['terminal']): Promise<void> {
  const { isOnline, readManifest } = await import('../backup/manifest.js')
  const manifest = readManifest(directory)
  if (!isOnline(manifest) || manifest.whole_transactions === true) return
  const { openContents } = await import('../backup/online/backup-contents.js')
  const { hasTransactions } = await import('@sluice/broker')
  if (await hasTransactions(await openContents(directory, manifest)))
    terminal.notice(
      'Warning: a Kafka transaction that committed during this backup may be in only some of its partitions and groups. ' +
        'A new backup of a healthy cluster prevents that.',
    )
}

function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`
}
