import { BrokerError } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import {
  type Applied,
  compactCursorsBytesMax,
  type CursorOperation,
  encodeCompactCursors,
  encodeLease,
  encodeRequeueRange,
  joinCompactCursors,
  joinLeases,
} from '@sluice/partition'
import type { Entry, ProposeOptions, ProposeResult } from '@sluice/raft'
import { DelayedReplication } from './delayed-replication.js'
import type { LedReplica } from './led-replica.js'
import { PendingProposals } from './pending-proposals.js'

export interface Proposed {
  readonly index: number
  /** Resolves once the entry is applied. */
  readonly decided: Promise<Applied>
}

export interface ProposedMove extends Proposed {
  /** The operation's position within its log entry. */
  readonly place: number
}

interface Leader {
  readonly replica: LedReplica
  checkCurrent(): void
}

/**
 * A Raft log entry whose index is reserved, and to which more cursor or lease operations can be added until it is
 * written.
 */
interface SharedEntry extends Proposed {
  readonly form: SharedForm
  readonly moves: Uint8Array[]
  bytesLeft: number
}

/** A format of Raft log entry that can hold several cursor or lease operations. */
interface SharedForm {
  readonly bytesMax: number
  /** Merges single-operation entries into one, which is no larger than their sum. */
  readonly join: (moves: readonly Uint8Array[]) => Uint8Array
}

/** Further cursor or lease operations in the same event loop iteration start a new entry. */
export const MOVES_PER_ENTRY_MAX = 256

const CURSORS: SharedForm = {
  bytesMax: compactCursorsBytesMax(MOVES_PER_ENTRY_MAX),
  join: joinCompactCursors,
}
const LEASES: SharedForm = { bytesMax: 32 * 1024, join: joinLeases }
const DEFERRED: ProposeOptions = { mayWait: true, defersWrite: true }

/**
 * Proposes a partition leader's commands to Raft. Cursor and lease operations from the same event loop iteration share
 * one log entry.
 */
export class PartitionProposals {
  readonly #leader: Leader
  readonly #pending = new PendingProposals<Applied>()
  readonly #replication = new DelayedReplication()
  #shared: SharedEntry | undefined

  constructor(leader: Leader) {
    this.#leader = leader
  }

  /** @throws BrokerError NOT_LEADER, OVERLOADED */
  propose(command: Uint8Array, options?: ProposeOptions): Proposed {
    this.#leader.checkCurrent()
    return this.#accepted(this.#leader.replica.group.propose([command], options), options?.mayWait)
  }

  /**
   * @param mayWait lets a lease operation wait briefly for the partition's next Raft round
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  move(operation: CursorOperation, mayWait = false): ProposedMove {
    this.#leader.checkCurrent()
    switch (operation.kind) {
      case 'requeue-range':
        return this.#alone(encodeRequeueRange(operation))
      case 'deliver':
      case 'confirm':
      case 'hold':
      case 'requeue':
      case 'set':
        if (operation.kind === 'set' && (operation.clearsCancellations ?? operation.gaps) !== undefined)
          return this.#share(encodeLease(operation), LEASES)
        return this.#share(encodeCompactCursors([operation]), CURSORS)
      default:
        if (mayWait && this.#shared === undefined) return this.#alone(encodeLease(operation), DEFERRED)
        return this.#share(encodeLease(operation), LEASES)
    }
  }

  applied({ index, term }: Entry, applied: Applied): void {
    this.#pending.applied(index, term, applied)
  }

  /** Fails all proposals in flight with an unknown outcome. @param leader the new leader, or 0 if none is known */
  leadershipLost(leader: number): void {
    this.#replication.cancel()
    this.#pending.leadershipLost(leader)
  }

  #alone(command: Uint8Array, options?: ProposeOptions): ProposedMove {
    const { index, decided } = this.propose(command, options)
    return { index, decided, place: 0 }
  }

  /**
   * Adds a cursor or lease operation to the Raft log entry that is being filled, or reserves a new entry if it does not
   * fit.
   * @param move the operation, encoded as a single-operation entry
   */
  #share(move: Uint8Array, form: SharedForm): ProposedMove {
    const open = this.#shared
    const hasRoom =
      open?.form === form && open.moves.length < MOVES_PER_ENTRY_MAX && move.length <= open.bytesLeft
    const shared = (this.#shared = hasRoom ? open : this.#reserve(form, Math.max(form.bytesMax, move.length)))
    shared.bytesLeft -= move.length
    return { index: shared.index, decided: shared.decided, place: shared.moves.push(move) - 1 }
  }

  #reserve(form: SharedForm, bytesMax: number): SharedEntry {
    const moves: Uint8Array[] = []
    const outcome = this.#leader.replica.group.reserve(bytesMax, () => {
      invariant(moves.length > 0, 'a reserved log entry holds at least one operation')
      if (this.#shared?.moves === moves) this.#shared = undefined
      return form.join(moves)
    })
    const { index, decided } = this.#accepted(outcome)
    return { index, decided, moves, form, bytesLeft: bytesMax }
  }

  #accepted(outcome: ProposeResult, mayWait = false): Proposed {
    switch (outcome.kind) {
      case 'accepted':
        // An urgent entry takes the waiting ones with it.
        if (mayWait) this.#replication.soon(this.#leader.replica.group)
        else this.#replication.cancel()
        return { index: outcome.firstIndex, decided: this.#pending.wait(outcome.firstIndex, outcome.term) }
      case 'overloaded': {
        const { name } = this.#leader.replica.info
        throw new BrokerError(
          'OVERLOADED',
          `partition ${name} has too much data waiting for replication; retry later`,
          {
            component: 'broker',
          },
        )
      }
      case 'transferring':
      case 'not-leader':
        throw this.#leader.replica.notLeader()
    }
  }
}
