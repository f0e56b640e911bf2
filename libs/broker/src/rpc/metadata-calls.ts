import {
  decodeJson,
  encodeBackupChunk,
  encodeJson,
  parseMetadataChunkCall,
  parseMetadataFollowCall,
  type RateSharesCall,
  WAIT_MS_MAX,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { parseMetadataCommand } from '@sluice/metadata'
import { checkRacksAreKnown } from '../joining/registration.js'
import type { MetadataCopy } from '../metadata/metadata-snapshot.js'
import type { CallParts } from './call-parts.js'

/** Longest time that metadata changes are delayed in order to batch them into one long-poll response. */
const GATHER_MS_MAX = 100
/** More topics, partitions and registrations than this never fit in a frame. */
const ONE_FRAME_ROWS_MAX = 150_000

export async function propose({ metadata, clock }: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const command = parseMetadataCommand(decodeJson(payload))
  if (metadata.serving) checkRacksAreKnown(metadata.state, command, clock.now())
  return encodeJson(await metadata.propose(command))
}

export async function follow({ metadata }: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const { from, waitMs, gatherMs, readsChunks } = parseMetadataFollowCall(decodeJson(payload))
  const pace = { waitMs: Math.min(waitMs, WAIT_MS_MAX), gatherMs: Math.min(gatherMs, GATHER_MS_MAX) }
  const updates = await metadata.follow(from, pace)
  if (updates !== undefined) return encodeJson(updates)
  if (readsChunks === true) return encodeJson({ needsSnapshot: true, entries: [], version: from })
  const { state, index } = copyForOneFrame(metadata)
  return encodeJson({ snapshot: state, entries: [], version: index })
}

export function chunk({ metadata }: CallParts, payload: Uint8Array): Uint8Array {
  return encodeBackupChunk(metadata.readChunk(parseMetadataChunkCall(decodeJson(payload))))
}

export async function version({ metadata }: CallParts): Promise<Uint8Array> {
  return encodeJson({ version: await metadata.currentVersion() })
}

export function copy({ metadata }: CallParts): Uint8Array {
  return encodeJson(copyForOneFrame(metadata))
}

export function reportActivity({ metadata, activity }: CallParts, payload: Uint8Array): Uint8Array {
  checkIsLeader(metadata)
  activity.report(decodeJson(payload))
  return encodeJson({})
}

export function shareRates({ metadata, rateShares, clock }: CallParts, payload: Uint8Array): Uint8Array {
  checkIsLeader(metadata)
  return encodeJson(rateShares.report(decodeJson(payload) as RateSharesCall, clock.monotonic()))
}

/** Serves a process before version 0.5.0, whose retries would stall the broker if it encoded what it cannot send. */
function copyForOneFrame(metadata: CallParts['metadata']): MetadataCopy {
  if (metadata.state.size <= ONE_FRAME_ROWS_MAX) return { ...metadata.copy(), state: metadata.state.toJSON() }
  throw new BrokerError(
    'UNSUPPORTED_VERSION',
    'the metadata is too large for a process before version 0.5.0: upgrade that process',
  )
}

function checkIsLeader({ serving, leader }: CallParts['metadata']): void {
  if (!serving)
    throw new BrokerError(
      'NOT_LEADER',
      'this broker is not the metadata leader',
      leader > 0 ? { leaderId: leader } : {},
    )
}
