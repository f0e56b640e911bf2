import { rm } from 'node:fs/promises'
import path from 'node:path'
import { crc32 } from '@node-rs/crc32'
import { BrokerError } from '@sluice/domain'
import { type Clock, type Closers, systemClock } from '@sluice/foundation'
import { openPostgresStores, type OpenStores, type Stores } from '@sluice/persistence'
import {
  MarkFile,
  type OpenedLog,
  openOrReplaceWal,
  openSnapshotStore,
  type SnapshotStore,
  type Wal,
} from '@sluice/raft'
import { Histogram, LATENCY_BOUNDS, type Metrics } from '@sluice/service'
import type { Logger } from 'pino'
import type { BrokerConfig } from './config.js'
import type { NodeIdentity } from './joining/node-identity.js'
import { describeStorage } from './metrics/describe-storage.js'
import { BackgroundTasks } from './background-tasks.js'
import { segmentBytesOn } from './disk-budget.js'
import { fullestDisk, measureDisk, missingBytes } from './health/disk-space.js'
import { LatencyMeter } from './health/latency-meter.js'
import type { MemberParts } from './member-parts.js'
import { DiskWatch, type DiskWatchParts } from './health/disk-watch.js'

const DISK_CHECK_MS = 500

export interface Storage {
  readonly stores: Stores
  readonly log: OpenedLog
  readonly marks: MarkFile
  readonly snapshots: SnapshotStore
  readonly disk: DiskWatch
  readonly latencyMeters: MemberParts['latencyMeters']
}

interface Needs extends Pick<DiskWatchParts, 'freeElsewhere'> {
  readonly config: BrokerConfig
  readonly identity: NodeIdentity
  readonly clock: Clock
  readonly metrics: Metrics
  /** Owned by the caller, which also closes them after a failure. */
  readonly closers: Closers
  readonly logger: Logger
  readonly onFatal: (error: Error) => void
  readonly openStores?: OpenStores | undefined
}

/** Opens and migrates a broker's storage. @throws BrokerError BROKER_REFUSED, UNSUPPORTED_VERSION; DatabaseError */
export async function openStorage(needs: Needs): Promise<Storage> {
  const { config, identity, closers, logger } = needs
  const stores = await connect(needs)
  if (!identity.isPlaced && identity.restore === undefined) await checkUnused(stores, config)
  const latencyMeters = { disk: new LatencyMeter(systemClock), database: new LatencyMeter(systemClock) }
  const { log, disk } = await openLog(needs, latencyMeters.disk)
  const marks = await MarkFile.open(config.dataDirectory, (err) =>
    logger.warn(
      { err },
      "could not read or write marks.json; another broker's rollback may be detected late",
    ),
  )
  closers.add('marks', () => marks.close())
  const directory = path.join(config.dataDirectory, 'snapshots')
  // Installed snapshots are in the database, and leaders send the others again.
  await rm(directory, { recursive: true, force: true })
  const snapshots = await openSnapshotStore({
    directory,
    onEvent: (event) => logger.debug(event, 'snapshot store event'),
  })
  closers.add('snapshots', () => snapshots.close())
  return { stores, log, marks, snapshots, disk, latencyMeters }
}

export function logDirectory({ dataDirectory }: BrokerConfig): string {
  return path.join(dataDirectory, 'log')
}

async function connect(needs: Needs): Promise<Stores> {
  const { config, identity, closers, logger, openStores = openPostgresStores } = needs
  const stores = await openStores({
    url: config.databaseUrl,
    poolMax: config.databasePoolMax,
    compression: config.compression,
    clock: needs.clock,
    missingBytes: (neededBytes) => missingBytes(config, neededBytes),
    mayBeOff: config.databaseMayBeOff,
    applicationName: `sluice broker ${identity.brokerId}`,
    onError: (err) => logger.warn({ err }, 'lost a database connection'),
  })
  closers.add('database', () => stores.close())
  logger.info({ compression: stores.postgres?.compression }, 'opened the database')
  return stores
}

/**
 * Rejects the start of a broker whose data directory is empty but whose database has data: either the directory was
 * lost, or the database is another broker's.
 */
async function checkUnused(stores: Stores, { dataDirectory }: BrokerConfig): Promise<void> {
  if (await stores.isUnused()) return
  throw new BrokerError(
    'BROKER_REFUSED',
    `the data directory ${dataDirectory} is empty, but the database already contains a broker's partitions: restore the data directory that belongs to this database, or use an empty database`,
    { component: 'broker', outcome: 'no' },
  )
}

/** The database cannot replace a lost log, because its snapshot of the metadata lacks the recent changes. */
function checkHasPeer({ config, identity }: Needs, loss: string): void {
  const brokers = [...identity.brokers, ...config.bootstrap, ...config.peers]
  if (!identity.isPlaced || brokers.some(({ id }) => id !== identity.brokerId)) return
  throw new BrokerError(
    'BROKER_REFUSED',
    `the write-ahead log has lost data, and the cluster has no other broker to recover it from: ${loss}. If the file was moved, put it back. Otherwise, run "sluice restore <backup> --data-dir <new directory>". Keep this data directory, because "sluice sql" can still read its messages (see docs/operating/recovery.md)`,
    { component: 'broker', outcome: 'no' },
  )
}

/** The disk monitor starts first, because the log asks it whether there is space to preallocate a segment. */
async function openLog(needs: Needs, meter: LatencyMeter): Promise<Pick<Storage, 'log' | 'disk'>> {
  const { config, identity, metrics, closers, logger, onFatal } = needs
  const opened: { wal?: Wal } = {}
  const disk = await watchDisk(needs, () => opened.wal?.adjustReserve())
  const syncSeconds = new Histogram(LATENCY_BOUNDS)
  const logDisk = await measureDisk('broker', config.dataDirectory).catch(() => ({ totalBytes: 0 }))
  const log = await openOrReplaceWal({
    directory: logDirectory(config),
    isUsed: identity.isPlaced,
    checkLoss: (reason) => checkHasPeer(needs, reason),
    nodeUuid: new Uint8Array(Buffer.from(identity.nodeUuid, 'hex')),
    segmentBytes: segmentBytesOn(logDisk, config.segmentBytes),
    cacheBytesMax: config.logCacheBytesMax,
    crc32,
    mayReserve: () => disk.shortage === undefined,
    onWriting: ({ isEmpty }) => meter.begin({ isProbe: isEmpty }),
    onWritten: (tookMs) => {
      meter.end()
      syncSeconds.observe(tookMs / 1000)
      disk.written()
    },
    onFatal,
  })
  const { wal } = log
  opened.wal = wal
  describeStorage(metrics, { wal, syncSeconds, dataDirectory: config.dataDirectory })
  closers.add('log', () => wal.close())
  logger.info(wal.report, 'opened the write-ahead log')
  return { log, disk }
}

async function watchDisk(needs: Needs, changed: () => void): Promise<DiskWatch> {
  const { config, freeElsewhere, closers, logger } = needs
  const disk = new DiskWatch({
    fullestDisk: () => fullestDisk(config),
    segmentBytes: config.segmentBytes,
    freeElsewhere,
    changed,
    clock: systemClock,
    logger,
  })
  await disk.check()
  const tasks = new BackgroundTasks(
    [
      {
        name: 'disk watch',
        everyMs: DISK_CHECK_MS,
        isIdle: () => disk.hasAmpleSpace,
        run: () => disk.check(),
      },
    ],
    logger,
  )
  tasks.start()
  closers.add('disk watch', () => tasks.stop())
  return disk
}
