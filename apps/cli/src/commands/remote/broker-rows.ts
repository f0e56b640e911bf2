import { bytesText, counted } from '../../terminal/amount-text.js'
import { addressOf, type BrokerView, livenessOf } from './broker-view.js'

export function brokerRows(brokers: readonly BrokerView[]): readonly (readonly string[])[] {
  const known = (value: number | string | null): string => String(value ?? '?')
  return [
    ['broker', 'address', 'status', 'state', 'leads', 'replicas', 'lag', 'free disk', 'version'],
    ...brokers.map((one) => [
      String(one.broker_id),
      addressOf(one),
      livenessOf(one),
      one.state,
      known(one.leads),
      String(one.replicas),
      behindText(one.lag),
      one.disk === null ? '?' : bytesText(one.disk.free_bytes),
      known(one.version),
    ]),
  ]
}

function behindText(entries: number): string {
  if (entries === 0) return '-'
  return counted(entries, 'entry', 'entries')
}
