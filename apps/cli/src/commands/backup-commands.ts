import type { Command } from 'commander'
import { freePort } from '@sluice/foundation'
import type { BrokerFetch } from './broker-fetch.js'
import { dataDirOption } from './data-dir-option.js'
import type { ClusterSettings, SettingsFlags } from '../settings/settings.js'
import type { StartParts } from './start-command.js'

interface BackupContext {
  readonly settingsOf: (flags: SettingsFlags) => ClusterSettings
  /** Returns the dependencies for starting a cluster with these settings. */
  readonly startParts: (settings: ClusterSettings) => StartParts
  readonly fetchBroker: BrokerFetch
  readonly guarded: (action: () => Promise<void>) => Promise<void>
}

export function addBackupCommands(
  program: Command,
  { settingsOf, startParts, fetchBroker, guarded }: BackupContext,
): void {
  program
    .command('backup')
    .description('back up the cluster in a data directory, whether it is running or stopped')
    .argument('<directory>', 'new or empty directory for the backup')
    .addOption(dataDirOption())
    .action(async (target: string, flags: SettingsFlags) => {
      await guarded(async () => {
        const { backUpCluster } = await import('../backup/cluster-backup.js')
        const settings = settingsOf(flags)
        const { openDatabases, terminal, clock } = startParts(settings)
        const { bytes, pausedMs } = await backUpCluster({
          dataDirectory: settings.dataDirectory,
          target,
          openDatabases: (paths) => openDatabases(paths, undefined, () => undefined),
          clock,
        })
        const paused = pausedMs === undefined ? '' : `; the brokers were paused for ${pausedMs} ms`
        terminal.plain(`Backed up ${(bytes / 1e6).toFixed(1)} MB to ${target}${paused}.`)
      })
    })

  program
    .command('restore')
    .description('restore a backup into a new data directory, and start the cluster once to verify it')
    .argument('<directory>', 'directory of the backup')
    .option('--check', 'verify the checksums of the backup without restoring it')
    .option('--data-dir <path>', 'data directory of the new cluster (SLUICE_DATA_DIR; default: ./.sluice)')
    .action(async (source: string, flags: SettingsFlags & { readonly check?: true }) => {
      await guarded(async () => {
        const settings = settingsOf(flags)
        // The databases come from the backup, so use a cached PostgreSQL directory without broker databases.
        const { openDatabases } = startParts({ ...settings, brokerCount: 0 })
        const start = { ...startParts(settings), openDatabases }
        const { terminal } = start
        const { checkFiles, readManifest } = await import('../backup/manifest.js')
        const manifest = readManifest(source)
        await checkFiles(source, manifest)
        terminal.plain(`The backup of ${manifest.made_at} is intact.`)
        if (flags.check === true) return
        const { restoreCluster } = await import('../backup/cluster-restore.js')
        await restoreCluster({ source, manifest, start, port: await freePort(), fetchBroker })
        terminal.plain(`Restored into ${settings.dataDirectory}. Start it with the same settings as before.`)
      })
    })
}
