import type { Settlement } from '@sluice/contracts'
import type { Metrics } from '@sluice/service'

/** What became of the messages that this process gave to readers, in plain numbers. */
export class DeliveryCounts {
  /** What is delivered again counts again. */
  deliveredMessages = 0
  /** As JSON. */
  deliveredBytes = 0
  /** By what their readers said. */
  readonly settled: Record<Settlement['kind'], number> = {
    acknowledge: 0,
    return: 0,
    extend: 0,
    release: 0,
    reject: 0,
    park: 0,
  }
  /** Messages that were delivered after later ones, in timestamp order. */
  lateMessages = 0
  /** Messages that were moved to a dead-letter topic. */
  deadLetters = 0
  /** Tries to move one that failed, and are repeated. */
  deadLetterFailures = 0

  delivered(messages: number, bytes: number): void {
    this.deliveredMessages += messages
    this.deliveredBytes += bytes
  }

  describe(metrics: Metrics): void {
    metrics.counter(
      'sluice_delivered_messages_total',
      'Messages that readers were given; what is delivered again counts again',
      () => this.deliveredMessages,
    )
    metrics.counter(
      'sluice_delivered_bytes_total',
      'Messages that readers were given, as JSON',
      () => this.deliveredBytes,
    )
    metrics.counter(
      'sluice_settled_messages_total',
      'Leased messages by settlement: acknowledge, return (nack), reject (final nack), release or extend',
      () => Object.entries(this.settled).map(([settlement, count]) => [{ settlement }, count]),
    )
    metrics.counter(
      'sluice_late_messages_total',
      'Messages delivered behind later ones, to consumers that want the order of time',
      () => this.lateMessages,
    )
    metrics.counter(
      'sluice_dead_letters_total',
      'Messages that kept failing and were moved to a dead-letter topic',
      () => this.deadLetters,
    )
    metrics.counter(
      'sluice_dead_letter_failures_total',
      'Tries to move such a message that failed, and are repeated',
      () => this.deadLetterFailures,
    )
  }
}
