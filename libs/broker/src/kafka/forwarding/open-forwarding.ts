import { BatchIntake } from '../apis/batch-intake.js'
import { UnsettledBatches } from '../apis/unsettled-batches.js'
import type { KafkaParts } from '../kafka-parts.js'
import { ForwardedBatches } from './forwarded-batches.js'
import { Forwarder } from './forwarder.js'
import { ResponseHolds } from './response-holds.js'

/** The components that produce requests share with the batches that other brokers forward. */
export interface Forwarding {
  readonly intake: BatchIntake
  readonly unsettled: UnsettledBatches
  readonly forwarded: ForwardedBatches
  readonly forwarder: Forwarder
  readonly holds: ResponseHolds
}

export function openForwarding(parts: KafkaParts): Forwarding {
  const intake = new BatchIntake(parts)
  const unsettled = new UnsettledBatches(parts.clock)
  const forwarded = new ForwardedBatches({ ...parts, intake, unsettled })
  return {
    intake,
    unsettled,
    forwarded,
    forwarder: new Forwarder(parts, forwarded),
    holds: new ResponseHolds(parts),
  }
}
