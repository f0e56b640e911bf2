import type { RegisterConsumerRequest } from '@sluice/contracts'
import { BrokerError, hadFeature } from '@sluice/domain'
import { type ConsumerInfo, isRetiredName, type MetadataState } from '@sluice/metadata'

interface NewGroup {
  readonly topic: string
  readonly groupName: string
}

/** For a new group without a start position. The caller refreshes the metadata first. @throws BrokerError START_REQUIRED */
export function checkNotRetired(state: MetadataState, { topic, groupName }: NewGroup): void {
  if (!isRetiredName(state, topic, groupName)) return
  const successor = state.successorOf(topic, groupName)?.groupName
  const group = `Group ${groupName} of topic ${topic}`
  throw startRequired(
    successor === undefined
      ? `${group} was deleted after a replacement or by force, and would now run its finished jobs again.`
      : `${group} was replaced by ${successor}, and would now run the same jobs again. Use the group ${successor}.`,
  )
}

/** Rejects a replacement whose group already exists beside the old one. @throws BrokerError GROUP_MISMATCH */
export function checkReplaces(
  state: MetadataState,
  { topic, groupName, predecessors = [] }: ConsumerInfo,
  start: RegisterConsumerRequest['start'],
): void {
  if (start?.kind !== 'group' || !hadFeature(state.settings.featureLevel, 'retiredGroups')) return
  const old = start.groupName
  if (state.consumerOfGroup(topic, old) === undefined || predecessors.some((one) => one.groupName === old))
    return
  throw new BrokerError(
    'GROUP_MISMATCH',
    `Group ${groupName!} of topic ${topic} already exists, and has not replaced ${old}, so both groups run every job. Delete one of them, or omit the start position to keep both.`,
    { field: 'start', outcome: 'no' },
  )
}

export function startRequired(problem: string): BrokerError {
  return new BrokerError(
    'START_REQUIRED',
    `${problem} To start it anyway, choose its position, such as from: 'earliest' or 'latest' (CLI: --from, HTTP and Python: start).`,
    { field: 'start', outcome: 'no' },
  )
}
