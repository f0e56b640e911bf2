import { BrokerError } from '@sluice/domain'
import { systemClock } from '@sluice/foundation'
import { type AdmissionCheckParts, withOthers } from './admission-check.js'
import { type BootstrapMember, isBootstrapMemberList } from './node-identity.js'

const SAY_MS = 5000

export interface BootstrapParts extends AdmissionCheckParts {
  readonly nodeUuid: string
  /** Identifies the backup that this broker was restored from, if any. */
  readonly restoreDigest?: string | undefined
}

/**
 * Agrees with all other bootstrap members on the data directories that belong to the cluster. A bootstrap member with
 * an empty directory cannot tell whether it is new or its disk was replaced, which would have erased its votes and
 * acknowledged messages. It therefore asks every other member, without a timeout. New members record each other's
 * directory UUIDs before any of them joins. A member that has already joined knows the original UUIDs, so a replaced
 * directory is detected.
 * @returns all bootstrap members, which must be stored durably before this broker joins any Raft group
 * @throws BrokerError BROKER_REFUSED if the cluster was bootstrapped with a different directory; BROKER_FENCED
 */
export async function agreeOnBootstrapMembers(parts: BootstrapParts): Promise<readonly BootstrapMember[]> {
  const { brokerId, nodeUuid, others, logger } = parts
  return withOthers(parts, async (ask, signal) => {
    const missing = new Set(others.map(({ id }) => id))
    const timer = systemClock.setInterval(() => {
      logger.warn(
        { waitingFor: [...missing] },
        'waiting for bootstrap members to respond; all of them are needed to create a new cluster',
      )
    }, SAY_MS)
    try {
      const responses = await Promise.all(
        others.map(async ({ id }) => {
          const info = await ask(id, signal)
          const uuid = uuidOf(info, { brokerId, nodeUuid })
          checkSameRestore(id, info, parts)
          missing.delete(id)
          return { id, uuid }
        }),
      )
      return [{ id: brokerId, uuid: nodeUuid }, ...responses].sort((a, b) => a.id - b.id)
    } finally {
      systemClock.clearInterval(timer)
    }
  })
}

/** Rejects a cluster whose members would begin with different data. */
function checkSameRestore(id: number, info: unknown, { brokerId, restoreDigest }: BootstrapParts): void {
  if ((info as Pick<BootstrapParts, 'restoreDigest'>).restoreDigest === restoreDigest) return
  throw new BrokerError(
    'BROKER_REFUSED',
    `brokers ${brokerId} and ${id} were not restored alike: restore the same backup on every bootstrap member, with the same version and the same SLUICE_BOOTSTRAP_BROKERS`,
    { component: 'broker', outcome: 'no' },
  )
}

/** Returns another member's directory UUID, after checking that it accepts this broker's directory. */
function uuidOf(info: unknown, self: Pick<BootstrapParts, 'brokerId' | 'nodeUuid'>): string {
  const { nodeUuid, isPlaced, founders: bootstrapMembers } = (info ?? {}) as Record<string, unknown>
  const { brokerId } = self
  const isNew = isPlaced === false
  const knowsThis =
    isBootstrapMemberList(bootstrapMembers) &&
    bootstrapMembers.some(({ id, uuid }) => id === brokerId && uuid === self.nodeUuid)
  if (typeof nodeUuid === 'string' && (isNew || knowsThis)) return nodeUuid
  throw new BrokerError(
    'BROKER_REFUSED',
    `the cluster knows broker ${brokerId} with a different data directory: restore that directory, or remove broker ${brokerId} from the cluster and add this one as a new broker, without BROKER_ID`,
    { component: 'broker', outcome: 'no' },
  )
}
