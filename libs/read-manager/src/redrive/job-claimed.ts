import { BrokerError } from '@sluice/domain'

/** Rejects the discard of a job whose dead letter a redrive has begun to republish. */
export class JobClaimed extends BrokerError {
  constructor() {
    super(
      'OVERLOADED',
      'The job cannot be discarded, because a redrive has begun to republish it. If that redrive has failed, repeat it with "to": "topic".',
      { outcome: 'no' },
    )
  }
}
