import { CLIENT_CERTIFICATE, EnvReader, readCertificates } from '@sluice/service'
import type { CheckResult, Finding } from './finding.js'

const CODE = 'certificate_expiry'

/** Adds the expired certificates in this machine's settings, with which a cluster may be unable to report its health. */
export function withExpiredCertificates(
  health: CheckResult,
  env: NodeJS.ProcessEnv,
  now: number,
): CheckResult {
  if (health.findings.some(({ code }) => code === CODE)) return health
  const reader = new EnvReader(env)
  const expired = [readCertificates(reader), readCertificates(reader, CLIENT_CERTIFICATE)]
    .flatMap((certificates) => certificates?.expiries ?? [])
    .filter(({ isNeeded, expiresAt }) => isNeeded && expiresAt < now)
    .map(({ file, subject, expiresAt }): Finding => ({
      code: CODE,
      subject: file,
      problem: `The certificate "${subject}" in ${file} expired at ${new Date(expiresAt).toISOString()}.`,
      remedy: 'Renew it. The processes reload the file within a minute.',
    }))
  return { ...health, findings: [...expired, ...health.findings] }
}
