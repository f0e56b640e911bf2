import { BrokerError } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import {
  type Applied,
  checkEntryLevel,
  COMPACT_CURSORS_LEVEL,
  compactCursorsBytesMax,
  type CursorOperation,
  encodeCompactCursors,
  encodeCursors,
  encodeLease,
  encodeReturn,
  joinCompactCursors,
} from '@sluice/partition'
import type { Entry, ProposeResult, RaftGroup } from '@sluice/raft'
import { PendingProposals } from './pending-proposals.js'

/** An entry that Raft has accepted. */
export interface Proposed {
  readonly index: number
  /** Resolves once the entry is applied. */
  readonly decided: Promise<Applied>
}

export interface ProposedMove extends Proposed {
  /** Where the operation stands among those of its entry. */
  readonly place: number
}

/** The replica whose entries are proposed. */
interface Proposer {
  readonly group: Pick<RaftGroup, 'propose' | 'reserve'>
  readonly info: { readonly name: string }
  notLeader(): BrokerError
}

/** An entry that still takes cursor operations. */
interface SharedEntry extends Proposed {
  readonly moves: Uint8Array[]
}

/** Further cursor operations of a turn begin another entry. */
export const MOVES_PER_ENTRY_MAX = 256

/** Puts the commands of a partition's leader into its log. Deliveries, releases and seeks of one turn share an entry. */
export class PartitionProposals {
  readonly #replica: Proposer
  readonly #featureLevel: () => number
  readonly #pending = new PendingProposals<Applied>()
  #shared: SharedEntry | undefined

  constructor(replica: Proposer, featureLevel: () => number) {
    this.#replica = replica
    this.#featureLevel = featureLevel
  }

  /** @throws BrokerError NOT_LEADER, OVERLOADED, UNSUPPORTED_VERSION */
  propose(command: Uint8Array, options?: { readonly mayWait: boolean }): Proposed {
    checkEntryLevel(command, this.#featureLevel())
    return this.#accepted(this.#replica.group.propose([command], options))
  }

  /** @throws BrokerError NOT_LEADER, OVERLOADED, UNSUPPORTED_VERSION */
  move(operation: CursorOperation): ProposedMove {
    switch (operation.kind) {
      case 'return':
        return this.#alone(encodeReturn(operation))
      case 'lease':
      case 'set-aside':
      case 'forget':
      case 'acknowledge':
      case 'extend':
        return this.#alone(encodeLease(operation))
      default:
        return this.#featureLevel() >= COMPACT_CURSORS_LEVEL
          ? this.#share(encodeCompactCursors([operation]))
          : this.#alone(encodeCursors([operation]))
    }
  }

  applied({ index, term }: Entry, applied: Applied): void {
    this.#pending.applied(index, term, applied)
  }

  /** Nobody knows what becomes of the entries that are on their way. @param leader 0 when none is known */
  leadershipLost(leader: number): void {
    this.#shared = undefined
    this.#pending.leadershipLost(leader)
  }

  #alone(command: Uint8Array): ProposedMove {
    const { index, decided } = this.propose(command)
    return { index, decided, place: 0 }
  }

  /** @param move an entry with this operation alone */
  #share(move: Uint8Array): ProposedMove {
    if (this.#shared === undefined || this.#shared.moves.length === MOVES_PER_ENTRY_MAX)
      this.#shared = this.#reserve()
    const { index, decided, moves } = this.#shared
    return { index, decided, place: moves.push(move) - 1 }
  }

  #reserve(): SharedEntry {
    const moves: Uint8Array[] = []
    const outcome = this.#replica.group.reserve(compactCursorsBytesMax(MOVES_PER_ENTRY_MAX), () => {
      invariant(moves.length > 0, 'an entry is reserved for an operation')
      if (this.#shared?.moves === moves) this.#shared = undefined
      return joinCompactCursors(moves)
    })
    const { index, decided } = this.#accepted(outcome)
    return { index, decided, moves }
  }

  #accepted(outcome: ProposeResult): Proposed {
    switch (outcome.kind) {
      case 'accepted':
        return { index: outcome.firstIndex, decided: this.#pending.wait(outcome.firstIndex, outcome.term) }
      case 'overloaded': {
        const { name } = this.#replica.info
        throw new BrokerError('OVERLOADED', `${name} has too much on its way to its replicas`, {
          component: 'broker',
        })
      }
      case 'transferring':
      case 'not-leader':
        throw this.#replica.notLeader()
    }
  }
}
