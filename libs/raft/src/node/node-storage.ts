import { readdir } from 'node:fs/promises'
import type { Closers } from '@sluice/foundation'
import { nextGeneration } from '../host/node-mark.js'
import type { MarkStore } from '../host/rollback-watch.js'
import { MemoryFiles } from '../snapshot/memory-files.js'
import type { SnapshotStoreEvent } from '../snapshot/snapshot-event.js'
import { openSnapshotStore, type SnapshotStore } from '../snapshot/snapshot-store.js'
import type { LogStore } from '../storage/log-store.js'
import { MarkFile } from '../host/mark-file.js'
import { VolatileStore } from '../storage/volatile-store.js'
import { parseSegmentFileName } from '../wal/format.js'
import { openWal } from '../wal/wal.js'
import { snapshotDirectory, walDirectory } from './data-directory.js'
import { KnownPeers } from './known-peers.js'
import type { NodeEvent } from './node-event.js'
import { IdentityError } from './errors.js'
import {
  type NodeIdentity,
  type NodeOwner,
  openIdentity,
  saveIdentity,
  volatileIdentity,
} from './node-identity.js'

/** On disk or in memory. */
export interface NodeStorage {
  readonly identity: NodeIdentity
  readonly peers: KnownPeers
  readonly store: LogStore
  /** See `RollbackOptions.position`. */
  readonly position: () => number
  readonly marks: MarkStore
  readonly snapshots: SnapshotStore
  /** Durable if the node has a data directory. */
  saveIdentity(identity: NodeIdentity): Promise<void>
}

/**
 * The identity file is checked first, so that another node's directory is rejected early. Everything that is opened is
 * registered with `closers` for cleanup, even if a later step fails.
 * @throws IdentityError, WalLockedError, WalForeignError, WalCorruptError
 */
export async function openNodeStorage(options: {
  readonly dataDirectory: string | undefined
  readonly owner: NodeOwner
  readonly closers: Closers
  readonly onFatal: (error: Error) => void
  readonly onEvent: (event: NodeEvent) => void
}): Promise<NodeStorage> {
  const { dataDirectory, owner, closers, onFatal, onEvent } = options
  const onSnapshotEvent = (event: SnapshotStoreEvent): void => onEvent(event)
  if (dataDirectory === undefined)
    return {
      identity: volatileIdentity(owner),
      peers: await KnownPeers.open(undefined),
      store: new VolatileStore(),
      position: () => 0,
      marks: { saved: [], save: () => undefined },
      snapshots: await openSnapshotStore({
        directory: '/',
        files: new MemoryFiles(),
        onEvent: onSnapshotEvent,
      }),
      saveIdentity: () => Promise.resolve(),
    }
  const identity = await withoutLostLog(dataDirectory, await openIdentity(dataDirectory, owner))
  const peers = await KnownPeers.open(dataDirectory)
  const store = await openWal({
    directory: walDirectory(dataDirectory),
    nodeUuid: identity.uuid,
    onFatal,
    onEvent: (event) => {
      if (event.kind !== 'torn-tail-cut') return
      onEvent({ kind: 'torn-tail-cut', file: event.file, sizeBytes: event.sizeBytes })
    },
  })
  closers.add('log', () => store.close())
  const marks = await MarkFile.open(dataDirectory, (error) => onEvent({ kind: 'marks-failed', error }))
  closers.add('marks', () => marks.close())
  const snapshots = await openSnapshotStore({
    directory: snapshotDirectory(dataDirectory),
    onEvent: onSnapshotEvent,
  })
  closers.add('snapshots', () => snapshots.close())
  return {
    identity,
    peers,
    store,
    position: () => store.durableLsn,
    marks,
    snapshots,
    saveIdentity: (changed) => saveIdentity(dataDirectory, changed),
  }
}

/**
 * Marks this node as recovering from data loss if it is a member whose write-ahead log is missing. The mark is saved in
 * the identity file before a new, empty log is created. Otherwise, after a crash between the two steps, the node would
 * find a log and not notice that it had lost data.
 *
 * @throws IdentityError if there is no other member to recover from
 */
async function withoutLostLog(dataDirectory: string, identity: NodeIdentity): Promise<NodeIdentity> {
  if (identity.participation !== 'member' || (await hasLog(dataDirectory))) return identity
  if (identity.members.length === 1)
    throw new IdentityError(`${walDirectory(dataDirectory)} is missing, and it was the only copy of the log`)
  const recovering: NodeIdentity = {
    ...identity,
    participation: 'recovering',
    bootstrap: {},
    bootEpoch: nextGeneration(identity.bootEpoch),
  }
  await saveIdentity(dataDirectory, recovering)
  return recovering
}

async function hasLog(dataDirectory: string): Promise<boolean> {
  const names = await readdir(walDirectory(dataDirectory)).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  })
  return names.some((name) => parseSegmentFileName(name) !== undefined)
}
