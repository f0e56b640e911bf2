import { RPC } from '@sluice/contracts'
import type { CertificateReports } from '@sluice/service'
import type { Logger } from 'pino'
import type { MetadataFollower } from '../metadata-follower.js'

const TIMEOUT_MS = 2000

/** Reports expiring certificates to every broker, so that no failover hides them. Returns a function that stops it. */
export function reportCertificates(
  certificates: CertificateReports,
  metadata: Pick<MetadataFollower, 'state' | 'callBroker'>,
  logger: Logger,
): () => void {
  return certificates.forward((reports) => {
    for (const { id } of metadata.state.brokers())
      metadata.callBroker(id, RPC.REPORT_CERTIFICATES, reports, TIMEOUT_MS).catch((err: unknown) => {
        logger.debug({ err, brokerId: id }, 'could not report the expiring certificates')
      })
  })
}
