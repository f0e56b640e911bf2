import type { Settlement } from '@sluice/contracts'
import type { Metrics } from '@sluice/service'

/** The counters of this process for delivered, settled and dead-lettered messages. */
export class DeliveryCounts {
  /** Redeliveries are included. */
  deliveredMessages = 0
  /** The size of the delivered messages as JSON. */
  deliveredBytes = 0
  /** Leased messages by kind of settlement. */
  readonly settled: Record<Settlement['kind'], number> = {
    acknowledge: 0,
    return: 0,
    extend: 0,
    release: 0,
    reject: 0,
    park: 0,
  }
  /** Messages that a timestamp-ordered consumer received after messages with later timestamps. */
  lateMessages = 0
  /** Messages that were moved to a dead-letter topic. */
  deadLetters = 0
  /** Failed attempts to move a message to a dead-letter topic. They are retried. */
  deadLetterFailures = 0

  delivered(messages: number, bytes: number): void {
    this.deliveredMessages += messages
    this.deliveredBytes += bytes
  }

  describe(metrics: Metrics): void {
    metrics.counter(
      'sluice_delivered_messages_total',
      'Messages delivered to consumers, including redeliveries',
      () => this.deliveredMessages,
    )
    metrics.counter(
      'sluice_delivered_bytes_total',
      'Size of the messages delivered to consumers, as JSON',
      () => this.deliveredBytes,
    )
    metrics.counter(
      'sluice_settled_messages_total',
      'Leased messages by settlement: acknowledge, return (nack), reject (final nack), release or extend',
      () => Object.entries(this.settled).map(([settlement, count]) => [{ settlement }, count]),
    )
    metrics.counter(
      'sluice_late_messages_total',
      'Messages delivered to timestamp-ordered consumers after messages with later timestamps',
      () => this.lateMessages,
    )
    metrics.counter(
      'sluice_dead_letters_total',
      'Messages moved to a dead-letter topic',
      () => this.deadLetters,
    )
    metrics.counter(
      'sluice_dead_letter_failures_total',
      'Failed attempts to move a message to a dead-letter topic; they are retried',
      () => this.deadLetterFailures,
    )
  }
}
