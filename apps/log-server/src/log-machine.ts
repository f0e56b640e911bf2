import { invariant } from '@sluice/foundation'
import { type Entry, EntryKind, type GroupState, type StateMachine } from '@sluice/raft'
import { CommandKind, decodeCommand, type EntryId } from './log-command.js'

export type Decision = 'stored' | 'withdrawn'

/**
 * The replicated state machine: the stored entries, and the outcome of every submitted entry. The first command for an
 * entry in the Raft log decides its outcome on all nodes, and later commands for it are ignored.
 */
export class LogMachine implements StateMachine {
  readonly entries: Uint8Array[] = []
  sizeBytes = 0
  readonly #decisions = new Map<EntryId, Decision>()
  readonly #onDecided: (id: EntryId, decision: Decision) => void
  readonly #onState: (state: GroupState) => void

  constructor(parts: {
    readonly onDecided: (id: EntryId, decision: Decision) => void
    readonly onState: (state: GroupState) => void
  }) {
    this.#onDecided = parts.onDecided
    this.#onState = parts.onState
  }

  apply(entries: readonly Entry[]): void {
    for (const { kind, data } of entries) if (kind === EntryKind.COMMAND) this.#apply(data)
  }

  stateChanged(state: GroupState): void {
    this.#onState(state)
  }

  #apply(data: Uint8Array): void {
    const command = decodeCommand(data)
    invariant(command !== undefined, 'every command in the Raft log can be decoded')
    const { kind, id, body } = command
    if (!this.#decisions.has(id)) {
      const isStored = kind === CommandKind.STORE
      this.#decisions.set(id, isStored ? 'stored' : 'withdrawn')
      if (isStored) {
        this.entries.push(body)
        this.sizeBytes += body.length
      }
    }
    this.#onDecided(id, this.#decisions.get(id)!)
  }
}
