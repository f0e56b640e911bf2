import { BrokerError } from '@sluice/domain'
import { ABORTED_RANGES_MAX, OPEN_TRANSACTIONS_MAX, type TransactionFault } from '@sluice/partition'

const MESSAGES: Readonly<Record<TransactionFault, string>> = {
  fenced: 'The producer is fenced: its transaction timed out, or another producer uses its transactional id.',
  'not-open': 'The transaction has ended, or the partition was not added to it.',
  'not-transactional': 'The producer has an open transaction, so its batches must be transactional.',
  'not-owner': 'The producer id belongs to another transactional id or principal.',
  'reused-sequence': 'An earlier transaction has used this sequence number. Initialise the producer again.',
  'too-many-open': `The client has used up its share of the partition's open transactions, which is at most ${OPEN_TRANSACTIONS_MAX}.`,
  'too-many-aborted': `The partition has reached its limit of ${ABORTED_RANGES_MAX} aborted transactions that await removal. End its oldest open transaction, and retry.`,
}

/** A partition has rejected a batch or the start of a transaction, and changed nothing. */
export class TransactionRejected extends BrokerError {
  readonly fault: TransactionFault

  constructor(fault: TransactionFault, partition: string) {
    super('INVALID_REQUEST', `${partition}: ${MESSAGES[fault]}`, { component: 'broker' })
    this.fault = fault
  }
}
