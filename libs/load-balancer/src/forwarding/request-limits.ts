import type { ProcessLimit } from '@sluice/foundation'
import type { RequestKind } from '../managers/manager.js'

interface KindLimit extends ProcessLimit {
  /** What it counts, in the plural. */
  readonly noun: string
}

export const VERDICTS_MAX = 1024

/** Returns each kind's limit on the requests in flight. */
export function limitsByKind({
  requestsMax,
  pollsMax,
}: {
  readonly requestsMax: number
  readonly pollsMax: number
}): Readonly<Record<RequestKind, KindLimit>> {
  const requests = {
    name: 'open_requests',
    noun: 'requests',
    max: requestsMax,
    remedy:
      'Further requests fail with OVERLOADED. Check whether the brokers are slow, add a load balancer, or raise LOAD_BALANCER_CALLS_MAX.',
  }
  return {
    common: requests,
    other: requests,
    polling: {
      name: 'long_polls',
      noun: 'long polls',
      max: pollsMax,
      remedy:
        'Further workers cannot wait for messages, and retry. Run fewer workers with more concurrency each, add a load balancer, or raise LOAD_BALANCER_POLLS_MAX if you have lowered it.',
    },
    watching: {
      name: 'job_polls',
      noun: 'long polls for jobs',
      max: requestsMax,
      remedy:
        'Further requests that wait for a job fail with OVERLOADED. Watch many jobs in one request, add a load balancer, or raise LOAD_BALANCER_CALLS_MAX.',
    },
    verdict: {
      name: 'verdict_requests',
      noun: 'requests for the overview',
      max: VERDICTS_MAX,
      remedy: 'Further requests for the overview fail with OVERLOADED. Request it less often.',
    },
  }
}
