import { BrokerError } from '@sluice/domain'
import { isRetiredName, type MetadataState } from '@sluice/metadata'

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

export function startRequired(problem: string): BrokerError {
  return new BrokerError(
    'START_REQUIRED',
    `${problem} To start it anyway, choose its position, such as from: 'earliest' or 'latest' (CLI: --from, HTTP and Python: start).`,
    { field: 'start', outcome: 'no' },
  )
}
