import type { BrokerStatus } from './survey.js'

/** What a leader of any version reports about a replica that has another digest format, even a newer one. */
const OTHER_VERSION = 'its version cannot compare state'

type Broker = Pick<BrokerStatus, 'brokerId' | 'version'>

/** Says why a replica was not compared. If its version differs from its leader's, the text names the older broker. */
export function uncheckedText(
  { broker, reason }: { readonly broker: number; readonly reason: string },
  leader: Broker | undefined,
  brokers: readonly Broker[],
): string {
  if (reason !== OTHER_VERSION) return `broker ${broker}: ${reason}`
  const replica = brokers.find(({ brokerId }) => brokerId === broker)
  if (replica?.version === undefined || leader?.version === undefined)
    return `broker ${broker}: it cannot compare state with its leader, because their versions differ`
  const isLeaderOlder = leader.version.localeCompare(replica.version, 'en', { numeric: true }) < 0
  return isLeaderOlder
    ? `broker ${broker}: its leader, broker ${leader.brokerId}, runs version ${leader.version}, which cannot compare state with ${replica.version}`
    : `broker ${broker}: it runs version ${replica.version}, which cannot compare state with ${leader.version}`
}
