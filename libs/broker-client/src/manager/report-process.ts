import { RPC } from '@sluice/contracts'
import type { ProcessReports } from '@sluice/service'
import type { Logger } from 'pino'
import type { MetadataFollower } from '../metadata-follower.js'

const TIMEOUT_MS = 2000

/** Sends the process reports to every broker, so that no failover hides them. Returns a function that stops it. */
export function reportProcess(
  processes: ProcessReports,
  metadata: Pick<MetadataFollower, 'state' | 'callBroker'>,
  logger: Logger,
): () => void {
  return processes.forward((reports) => {
    for (const { id } of metadata.state.brokers())
      metadata.callBroker(id, RPC.REPORT_PROCESSES, reports, TIMEOUT_MS).catch((err: unknown) => {
        logger.debug({ err, brokerId: id }, 'could not send the process reports')
      })
  })
}
