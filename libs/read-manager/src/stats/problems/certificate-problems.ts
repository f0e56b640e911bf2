import type { CertificateExpiry, ProcessReport } from '@sluice/contracts'
import type { Snapshot } from '../snapshot.js'
import { durationText } from './amount-text.js'
import type { Problem } from './problem.js'

const NAMED_MAX = 6
const NOUNS: Readonly<Record<string, string>> = { chain: 'chain certificate', ca: 'CA certificate' }

interface Use extends CertificateExpiry {
  readonly process: string
}

/** Returns one problem for each expiring certificate, however many processes have it. */
export function certificateProblems(
  snapshot: Snapshot,
  reports: readonly ProcessReport[],
): readonly Problem[] {
  const byFingerprint = new Map<string, Use[]>()
  for (const { process, expiring } of reports)
    for (const one of expiring) {
      const uses = byFingerprint.get(one.fingerprint) ?? []
      uses.push({ ...one, process })
      byFingerprint.set(one.fingerprint, uses)
    }
  return [...byFingerprint.values()]
    .sort((a, b) => a[0]!.expiresAt - b[0]!.expiresAt)
    .map((uses) => problemOf(uses, snapshot.at))
}

function problemOf(uses: readonly Use[], now: number): Problem {
  const { kind, subject, expiresAt, process } = uses[0]!
  const isNeeded = uses.some((one) => one.isNeeded)
  const isExpired = expiresAt < now
  const when = isExpired
    ? `expired ${durationText(now - expiresAt)} ago`
    : `expires in ${durationText(expiresAt - now)}`
  const processes = new Set(uses.map((one) => one.process))
  const files = listText(new Set(uses.map(({ file }) => file)))
  const remedy = isNeeded
    ? `New connections fail after that. Renew it in ${files}, which the processes reload within a minute.`
    : `These processes do not need it for their own certificates. Renew it in ${files}, or remove it.`
  return {
    kind: 'certificate_expiry',
    severity: isExpired && isNeeded ? 'error' : 'warning',
    summary: `The ${NOUNS[kind] ?? 'TLS certificate'} "${subject}" of ${process} ${when}`,
    detail: `It is loaded by ${listText(processes)}, and its validity ends at ${new Date(expiresAt).toISOString()}. ${remedy}`,
  }
}

function listText(names: ReadonlySet<string>): string {
  const named = [...names].slice(0, NAMED_MAX).join(', ')
  return names.size > NAMED_MAX ? `${named} and ${names.size - NAMED_MAX} more` : named
}
