import { BrokerError } from '@sluice/domain'

/** Rejects the discard of a job that a redrive has claimed. */
export class JobClaimed extends BrokerError {
  constructor() {
    super(
      'OVERLOADED',
      "A redrive is republishing the job's dead letter. If the job stays failed, discard it in a minute.",
      { outcome: 'no' },
    )
  }
}
