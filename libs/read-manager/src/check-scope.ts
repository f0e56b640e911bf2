import type { Caller } from '@sluice/access'
import { BrokerError } from '@sluice/domain'

/** @throws BrokerError FORBIDDEN */
export function checkScope(
  verb: 'publish' | 'consume' | 'admin',
  topic: string,
  caller: Caller | undefined,
): void {
  if (caller?.grants.allow(`${verb}:{topic}`, [topic]) !== false) return
  const message = `${caller.name} does not allow this request, which needs the scope ${verb}:${topic}`
  throw new BrokerError('FORBIDDEN', message, { outcome: 'no' })
}
