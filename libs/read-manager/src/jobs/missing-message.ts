import type { ConsumerInfo } from '@sluice/metadata'

/**
 * Explains why a group cannot run a failed job again. For a group with a filter, the text names both possible causes,
 * because the leader reports a filtered message and a deleted one alike.
 */
export function missingMessageText({ topic, leases }: ConsumerInfo, deadLetterTopic: string): string {
  return leases?.filter === undefined
    ? `its message was deleted from ${topic}. Redrive its dead letter in ${deadLetterTopic}.`
    : `its message does not match the group's filter, or was deleted from ${topic}. Its dead letter stays in ${deadLetterTopic}.`
}
