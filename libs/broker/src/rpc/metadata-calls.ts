import { type ResponseTime, WAIT_MS_MAX } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { parseMetadataCommand } from '@sluice/metadata'
import { checkRacksAreKnown } from '../joining/registration.js'
import { type CallParts, handlers } from './call-parts.js'

/** Longest time that metadata changes are delayed in order to batch them into one long-poll response. */
const GATHER_MS_MAX = 100

export const METADATA_HANDLERS = handlers({
  async META_PROPOSE({ metadata, managers, clock }, request) {
    const command = parseMetadataCommand(request)
    if (metadata.serving) checkRacksAreKnown(metadata.state, command, clock.now())
    if (metadata.serving && command.kind === 'raise-feature-level')
      await managers.checkRaise(metadata.state, command.level)
    return metadata.propose(command)
  },

  CONNECTED_MANAGERS: ({ managers }) => managers.connected(),

  async META_FOLLOW({ metadata, clock, isLagging }, { from, waitMs, gatherMs = 0 }) {
    const receivedAt = clock.monotonic()
    const pace = { waitMs: Math.min(waitMs, WAIT_MS_MAX), gatherMs: Math.min(gatherMs, GATHER_MS_MAX) }
    const updates = await metadata.follow(from, pace)
    if (updates !== undefined)
      return { ...updates, ...timeOf(clock, receivedAt), ...(isLagging() && { isLagging: true }) }
    return { needsSnapshot: true, entries: [], version: from }
  },

  async META_VERSION({ metadata, clock, isLagging }) {
    // The response would wait until this broker's disk has the version.
    if (isLagging()) checkIsLeader(metadata)
    const receivedAt = clock.monotonic()
    return { version: await metadata.currentVersion(), ...timeOf(clock, receivedAt, clock.acceptedJumps) }
  },

  META_CHUNK: ({ metadata }, request) => metadata.readChunk(request),

  ACTIVITY({ metadata, activity }, report) {
    checkIsLeader(metadata)
    activity.report(report)
  },

  RATE_SHARES({ metadata, rateShares, clock }, request) {
    checkIsLeader(metadata)
    return rateShares.report(request, clock.monotonic())
  },

  SHARED_PERMITS({ metadata, sharedRateLimits, clock }, request) {
    checkIsLeader(metadata)
    return sharedRateLimits.take(request, clock.monotonic())
  },
})

/** Lets the manager set its clock. */
function timeOf(
  clock: CallParts['clock'],
  receivedAt: number,
  jumps: ResponseTime['jumps'] = [],
): { readonly time?: ResponseTime } {
  const { jump } = clock
  return clock.isAgreed
    ? {
        time: {
          now: clock.now(),
          heldMs: Math.floor(clock.monotonic() - receivedAt),
          ...(jump && { jumpMs: jump.sizeMs }),
          ...(jumps.length > 0 && { jumps }),
        },
      }
    : {}
}

function checkIsLeader({ serving, leader }: CallParts['metadata']): void {
  if (!serving)
    throw new BrokerError(
      'NOT_LEADER',
      'this broker is not the metadata leader',
      leader > 0 ? { leaderId: leader } : {},
    )
}
