import type { MemberRecord } from './group-record.js'

type Voter = Pick<MemberRecord, 'protocols'>

/**
 * Selects a group's protocol. Each member votes for its most preferred protocol among those that all members support,
 * and the first member's preference breaks a tie. Returns `undefined` if no protocol is supported by all.
 */
export function selectProtocol(members: readonly Voter[]): string | undefined {
  const votes = new Map(members[0]?.protocols.map(({ name }) => [name, 0]))
  for (const { protocols } of members) {
    const supported = new Set(protocols.map(({ name }) => name))
    for (const name of votes.keys()) if (!supported.has(name)) votes.delete(name)
  }
  if (votes.size === 0) return undefined
  for (const { protocols } of members) {
    const { name } = protocols.find((protocol) => votes.has(protocol.name))!
    votes.set(name, votes.get(name)! + 1)
  }
  return [...votes].reduce((best, next) => (next[1] > best[1] ? next : best))[0]
}
