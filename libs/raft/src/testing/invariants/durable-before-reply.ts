import { MessageKind } from '../../core/types.js'
import { holds, type InvariantCheck } from './invariant-check.js'

/**
 * Invariant I12. Raft paper, figure 2: "Updated on stable storage before responding to RPCs." No vote, vote request or
 * acknowledgement is sent before the state that it reports is durable. No leader sends messages in a term that is not
 * durable.
 */
export function durableBeforeReply(): InvariantCheck {
  return {
    sent({ node, disk }, message) {
      const { term, vote } = disk.hardState
      const about = (): string =>
        `node ${node} sent a message in term ${message.term}, with term ${term} and vote ${vote} on disk`
      switch (message.kind) {
        case MessageKind.VOTE:
          holds(term > message.term || (term === message.term && vote === node), 'own vote is durable', about)
          break
        case MessageKind.VOTE_RESPONSE:
          holds(term >= message.term, 'term is durable', about)
          if (!message.reject)
            holds(term > message.term || vote === message.to, 'a granted vote is durable', about)
          break
        case MessageKind.APPEND_RESPONSE:
          holds(term >= message.term, 'term is durable', about)
          // Once a later term is durable, the entries of the earlier term may have been overwritten.
          if (!message.reject && term === message.term)
            holds(disk.log.lastIndex >= message.index, 'acknowledged entries are durable', () => {
              return `${about()}: it acknowledged entry ${message.index}, but its durable log ends at ${disk.log.lastIndex}`
            })
          break
        case MessageKind.APPEND:
        case MessageKind.HEARTBEAT:
          holds(term >= message.term, 'a leader’s term is durable', about)
          break
        default:
      }
    },
  }
}
