import { toBrokerError } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type MetadataCommand, MetadataState, parseMetadataCommand } from '@sluice/metadata'

/** A broker's response to a request for metadata updates. */
export interface FollowResponse {
  /** True if the broker no longer has the log entries, so that a snapshot must be downloaded. */
  readonly needsSnapshot: boolean
  /** The snapshot that a broker before version 0.5.0 sends in that case. */
  readonly snapshot: MetadataState | undefined
  readonly entries: readonly (readonly [index: number, command: MetadataCommand])[]
  /** The index in the metadata log up to which this response and the earlier ones contain every update. */
  readonly version: number
}

/**
 * Parses a broker's response to a request for metadata updates.
 * @throws BrokerError BAD_UPSTREAM_ANSWER, INVALID_REQUEST
 */
export function parseFollowResponse(json: unknown): FollowResponse {
  const { needsSnapshot, snapshot, entries, version } = fields(json)
  if (!Array.isArray(entries)) throw broken('entries')
  return {
    needsSnapshot: needsSnapshot === true,
    snapshot: snapshot === undefined || snapshot === null ? undefined : MetadataState.fromJSON(snapshot),
    entries: entries.map((entry: unknown) => {
      if (!Array.isArray(entry) || entry.length !== 2) throw broken('entries')
      return [position(entry[0], 'entries'), parseMetadataCommand(entry[1])]
    }),
    version: position(version, 'version'),
  }
}

/**
 * Parses the metadata leader's response to a proposed command.
 * @throws BrokerError the rejection that the response contains; BAD_UPSTREAM_ANSWER
 */
export function parseProposeResponse(json: unknown): {
  readonly version: number
  readonly result: Record<string, unknown>
} {
  const { version, result } = fields(json)
  const parsed = fields(result)
  if (parsed['error'] !== undefined) throw toBrokerError(parsed['error'])
  return { version: position(version, 'version'), result: parsed }
}

export function parseVersionResponse(json: unknown): number {
  return position(fields(json)['version'], 'version')
}

function fields(json: unknown): Record<string, unknown> {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) throw broken('body')
  return json as Record<string, unknown>
}

function position(value: unknown, field: string): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0) throw broken(field)
  return value
}

function broken(field: string): BrokerError {
  return new BrokerError('BAD_UPSTREAM_ANSWER', `a broker's response has no valid ${field}`, {
    component: 'broker',
    outcome: 'unknown',
  })
}
