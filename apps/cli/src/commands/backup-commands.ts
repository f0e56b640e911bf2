import type { Command } from 'commander'
import type { BrokerFetch } from './broker-fetch.js'
import { freePort } from '../supervisor/ports.js'
import type { ClusterSettings, SettingsFlags } from '../settings/settings.js'
import type { StartParts } from './start-command.js'

interface BackupContext {
  readonly settingsOf: (flags: SettingsFlags) => ClusterSettings
  /** What a cluster with these settings is started with. */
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
    .description(
      'copies everything that the cluster of a data directory has, while it runs or when it does not',
    )
    .argument('<directory>', 'where the backup goes: a new directory, or an empty one')
    .option('--data-dir <path>', 'data directory of the cluster (SLUICE_DATA_DIR, ./.sluice)')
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
        const paused = pausedMs === undefined ? '' : `; the brokers stood still for ${pausedMs} ms`
        terminal.plain(`Backed up ${(bytes / 1e6).toFixed(1)} MB to ${target}${paused}.`)
      })
    })

  program
    .command('restore')
    .description('makes a cluster of a backup, in a new data directory; starts it once to see that it serves')
    .argument('<directory>', 'the backup')
    .option('--check', 'only reads the backup, and says whether it is whole')
    .option('--data-dir <path>', 'data directory of the new cluster (SLUICE_DATA_DIR, ./.sluice)')
    .action(async (source: string, flags: SettingsFlags & { readonly check?: true }) => {
      await guarded(async () => {
        const settings = settingsOf(flags)
        // The databases come from the backup, so a cached PostgreSQL directory must hold none.
        const { openDatabases } = startParts({ ...settings, brokerCount: 0 })
        const start = { ...startParts(settings), openDatabases }
        const { terminal } = start
        const { checkFiles, readManifest } = await import('../backup/manifest.js')
        const manifest = readManifest(source)
        await checkFiles(source, manifest)
        terminal.plain(`The backup of ${manifest.made_at} is whole.`)
        if (flags.check === true) return
        const { restoreCluster } = await import('../backup/cluster-restore.js')
        await restoreCluster({ source, manifest, start, port: await freePort(), fetchBroker })
        terminal.plain(`Restored into ${settings.dataDirectory}. Start it with the same settings as before.`)
      })
    })
}
