import { BUILD_VERSION } from '@sluice/foundation'

/** Newest first. The client offers all its versions, and the server picks the newest common one for the connection. */
export const PROTOCOL_VERSIONS: readonly number[] = [2]

const NAME = 'sluice-rpc'
const OFFERED_MAX = 16

/** The client's `Upgrade` header. */
export const OFFER = PROTOCOL_VERSIONS.map(protocolName).join(', ')

export function protocolName(version: number): string {
  return `${NAME}/${version}`
}

/** Returns the newest version in an `Upgrade` header that this build supports. */
export function commonVersion(header: string | undefined): number | undefined {
  const offered = (header ?? '').split(',', OFFERED_MAX).map((name) => name.trim())
  return PROTOCOL_VERSIONS.find((version) => offered.includes(protocolName(version)))
}

/** Describes a protocol version mismatch, for both the local log and the peer. */
export function mismatchText(peer: { readonly speaks: string; readonly build: string }): string {
  const build = peer.build === '' ? 'unknown version' : `version ${peer.build}`
  return `version ${BUILD_VERSION} supports ${OFFER}, but the peer (${build}) supports ${peer.speaks === '' ? 'no known protocol' : peer.speaks.slice(0, 200)}: upgrade the older process`
}
