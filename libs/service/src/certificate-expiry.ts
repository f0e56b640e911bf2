import type { X509Certificate } from 'node:crypto'
import type { CertificateExpiry } from '@sluice/contracts'
import { trustPath } from './certificate-trust.js'
import type { Metrics } from './metrics/metrics.js'

export interface ExpiringCertificates {
  readonly expiries: readonly CertificateExpiry[]
  /** How long before an expiry the warnings begin. */
  readonly warningMs: number
}

/** Lists every certificate of a process's files: the needed ones first, and otherwise by expiry. */
export function expiriesOf(
  files: { readonly cert: string; readonly ca: string | undefined },
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[] = [],
): readonly CertificateExpiry[] {
  const path = trustPath(chain, authorities)
  const describe = (certificate: X509Certificate, file: string, kind: string): CertificateExpiry => ({
    file,
    kind,
    // Node has no subject for a certificate that has only alternative names.
    subject: (certificate.subject || certificate.subjectAltName || 'no subject').replaceAll('\n', ', '),
    fingerprint: certificate.fingerprint256,
    expiresAt: Date.parse(certificate.validTo),
    isNeeded: path.some(({ raw }) => raw.equals(certificate.raw)),
  })
  return [
    ...chain.map((one, i) => describe(one, files.cert, i === 0 ? 'certificate' : 'chain')),
    ...authorities.map((one) => describe(one, files.ca!, 'ca')),
  ].sort((a, b) => Number(b.isNeeded) - Number(a.isNeeded) || a.expiresAt - b.expiresAt)
}

/** Registers the metrics of a process's certificates. They have no series without TLS. */
export function describeCertificates(
  metrics: Metrics,
  all: readonly (ExpiringCertificates | undefined)[],
): void {
  const loaded = all.filter((one) => one !== undefined)
  metrics.gauge(
    'sluice_certificate_expiry_time_seconds',
    'Earliest expiry of the certificate, chain or CA that the process uses, in seconds since the epoch',
    () => {
      const needed = loaded.flatMap(({ expiries }) => expiries).filter(({ isNeeded }) => isNeeded)
      const latestFirst = needed.sort((a, b) => b.expiresAt - a.expiresAt)
      const earliest = new Map(latestFirst.map((one) => [`${one.kind} ${one.file}`, one]))
      return Array.from(
        earliest.values(),
        ({ file, kind, expiresAt }) => [{ file, kind }, expiresAt / 1000] as const,
      )
    },
  )
  metrics.gauge(
    'sluice_certificate_warning_seconds',
    'How long before the expiry of a certificate the warnings begin',
    () => loaded.slice(0, 1).map(({ warningMs }) => [{}, warningMs / 1000] as const),
  )
}
