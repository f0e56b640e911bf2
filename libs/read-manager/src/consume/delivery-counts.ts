import type { Settlement } from '@sluice/contracts'
import type { Metrics } from '@sluice/service'

export class DeliveryCounts {
  deliveredMessages = 0
  deliveredBytes = 0
  /** The metric reports `nack` under its released label, `return`. */
  readonly settled: Record<Settlement['kind'], number> = {
    acknowledge: 0,
    nack: 0,
    extend: 0,
    release: 0,
    postpone: 0,
    reject: 0,
    park: 0,
  }
  lateMessages = 0
  deadLetters = 0
  expiredJobs = 0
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
      'Leased messages by settlement: acknowledge, return (nack), reject (final nack), release, postpone or extend',
      () =>
        Object.entries(this.settled).map(([kind, count]) => [
          { settlement: kind === 'nack' ? 'return' : kind },
          count,
        ]),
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
      'sluice_expired_jobs_total',
      'Jobs moved to a dead-letter topic because they missed their deadline; part of sluice_dead_letters_total',
      () => this.expiredJobs,
    )
    metrics.counter(
      'sluice_dead_letter_failures_total',
      'Failed attempts to move a message to a dead-letter topic; they are retried',
      () => this.deadLetterFailures,
    )
  }
}
