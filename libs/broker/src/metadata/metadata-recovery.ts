import { callRpc, RPC } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { delay, messageOf } from '@sluice/foundation'
import { downloadSnapshot, type MetadataState } from '@sluice/metadata'
import type { MetadataDelta, StoredMetadata } from '@sluice/persistence'
import type { RpcLink } from '@sluice/rpc'
import type { GroupStorage, SnapshotMeta } from '@sluice/raft'
import type { Logger } from 'pino'
import { allOf, type MetadataCopy } from './metadata-snapshot.js'

export interface MetadataStart {
  readonly stored: StoredMetadata | undefined
  readonly snapshot?: SnapshotMeta
}

type RaftLogView = Pick<GroupStorage, 'compactedIndex' | 'lastIndex' | 'term'>

export interface MetadataRecoveryParts {
  readonly stored: StoredMetadata | undefined
  /** Present if an I/O error, which may pass, has prevented the read of the stored metadata. */
  readonly reread?: (() => Promise<StoredMetadata | undefined>) | undefined
  readonly log: RaftLogView | undefined
  /** True if the write-ahead log has lost durable data, so a missing metadata log does not mean that the broker is new. */
  readonly isLogLost: boolean
  readonly links: readonly RpcLink[]
  readonly flush: (delta: MetadataDelta) => Promise<unknown>
  readonly logger: Logger
  readonly signal: AbortSignal
}

const CALL_TIMEOUT_MS = 10_000
const RETRY_MS = 500

/**
 * Returns the database's metadata if the Raft log continues from it. An emptied or restored database would leave a gap,
 * and a reverted log may hold entries that were never committed. The metadata is then copied from another broker, with
 * retries until one responds.
 */
export async function startOfMetadata(parts: MetadataRecoveryParts): Promise<MetadataStart> {
  const { stored, log, isLogLost, links, logger, signal } = parts
  const storedIndex = stored?.appliedIndex ?? 0
  if (log === undefined ? !isLogLost : continuesFrom(log, stored)) return { stored }
  if (links.length === 0 && parts.reread === undefined && storedIndex < (log?.compactedIndex ?? 0))
    throw new BrokerError(
      'STORAGE_FAILED',
      "the cluster's metadata is damaged or missing in this broker's database, and no other broker has it: start the broker with the database that belongs to its data directory, or restore a backup; nothing was deleted",
      { component: 'broker', outcome: 'no' },
    )
  logger.error(
    { storedIndex, compactedIndex: log?.compactedIndex, lastIndex: log?.lastIndex },
    'the metadata in the database does not match the Raft log; copying it from another broker',
  )
  for (let attempt = 0; ; attempt++) {
    try {
      const link = links[attempt % links.length]
      if (link === undefined) throw new Error('the cluster has no other broker with the metadata')
      return await copyFrom(link, log?.compactedIndex ?? 0, parts)
    } catch (error) {
      signal.throwIfAborted()
      logger.warn({ reason: messageOf(error) }, 'could not copy the metadata; retrying with the next broker')
      await delay(RETRY_MS, signal)
      const found = await parts.reread?.().catch(() => undefined)
      if (found !== undefined) return startOfMetadata({ ...parts, stored: found, reread: undefined })
    }
  }
}

function continuesFrom(log: RaftLogView, stored: StoredMetadata | undefined): boolean {
  if (stored === undefined || stored.appliedIndex === 0) return log.compactedIndex === 0
  return log.term(stored.appliedIndex) === stored.appliedTerm
}

async function copyFrom(
  link: RpcLink,
  needed: number,
  { flush, logger, signal }: MetadataRecoveryParts,
): Promise<MetadataStart> {
  const { index, term, configuration, state } = await downloadMetadata(link, needed, signal)
  if (index < needed)
    throw new Error(
      `the other broker has the metadata only up to index ${index}, but the local log starts after index ${needed}`,
    )
  const snapshot = state.snapshot()
  await flush({
    appliedIndex: index,
    appliedTerm: term,
    snapshot,
    changes: allOf(snapshot),
    whole: true,
  })
  logger.info({ index }, 'restored the metadata in the database')
  return {
    stored: { appliedIndex: index, appliedTerm: term, state },
    snapshot: { index, term, configuration: Uint8Array.from(Buffer.from(configuration, 'base64')) },
  }
}

export async function downloadMetadata(
  link: RpcLink,
  indexMin: number,
  signal: AbortSignal,
): Promise<Omit<MetadataCopy, 'state'> & { readonly state: MetadataState }> {
  const options = { timeoutMs: CALL_TIMEOUT_MS, signal }
  const { head, state } = await downloadSnapshot((next) =>
    callRpc(link, RPC.META_CHUNK, { ...next, indexMin }, options),
  )
  return { ...head, state }
}
