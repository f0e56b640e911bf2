import type { BrokerStatus, ResponseOf } from '@sluice/contracts'

/** Present while a broker cannot write to its database. */
type FlushStallView = Pick<ResponseOf<'listBrokers'>['brokers'][number], 'flush_stall'>

export function flushStallView(status: BrokerStatus | undefined): FlushStallView {
  if (status?.flushStall === undefined) return {}
  const { durationMs, reason, partitions } = status.flushStall
  return { flush_stall: { duration_ms: durationMs, reason, partitions } }
}
