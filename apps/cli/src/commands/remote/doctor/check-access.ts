import type { Sluice } from '@sluice/client'
import { networkReason } from '@sluice/foundation'
import type { CheckResult } from './finding.js'

/** Advises a cluster with several access keys to require the scope `transact`. */
export async function checkAccess(sluice: Pick<Sluice, 'request'>): Promise<CheckResult> {
  try {
    const isRequired = (await sluice.request('GET', '/settings'))['require_transact_scope']
    if (isRequired === true) return { findings: [], summary: 'transactions need the scope transact' }
    const keys = (await sluice.request('GET', '/access-keys?limit=2'))['access_keys'] as readonly unknown[]
    if (keys.length < 2) return { findings: [], summary: 'the cluster has at most one access key' }
  } catch (error) {
    // The checks of the peers and of health report why the cluster does not respond.
    return { findings: [], isSkipped: true, summary: networkReason(error) }
  }
  const warning = {
    code: 'transact-scope-optional',
    subject: 'cluster',
    problem: "Any key that may publish can hold up a topic's consumers with an open Kafka transaction.",
    remedy:
      'Give transactional producers keys with a scope such as transact:billing-*, and then run "sluice key transact-scope required".',
  } as const
  return { findings: [], warnings: [warning], summary: 'the scope transact is optional' }
}
