import { toError } from '@sluice/foundation'
import type { NodeId, RaftGroupId } from '../core/types.js'
import type { RaftHostOptions } from './host-options.js'
import type { RaftGroup } from './raft-group.js'

const RETRY_TICKS = 10
const RETRY_TICKS_MAX = 40
const RESTORE_TICKS = 100

type Options = Pick<RaftHostOptions, 'snapshots' | 'onSnapshotFailed'>

/** Offers the snapshots of a host's leaders to the peers that need one, and retries with exponential backoff. */
export class SnapshotOffers {
  readonly #options: Options
  readonly #onUnopened: (group: RaftGroupId, peer: NodeId) => void
  readonly #retries: { readonly group: RaftGroup; readonly peer: NodeId; ticksLeft: number }[] = []

  /** @param onUnopened called when a state machine could not open its snapshot */
  constructor(options: Options, onUnopened: (group: RaftGroupId, peer: NodeId) => void) {
    this.#options = options
    this.#onUnopened = onUnopened
  }

  get hasRetries(): boolean {
    return this.#retries.length > 0
  }

  send(group: RaftGroup, peer: NodeId): void {
    const carrier = this.#options.snapshots
    if (carrier === undefined || group.machine.openSnapshot === undefined) return
    const { term } = group.state
    group.machine.openSnapshot().then(
      (source) => {
        if (group.isLeader && group.state.term === term)
          carrier.offer({ group: group.id, uuid: group.log.uuid, peer, term }, source)
        else void source.close()
      },
      (error: unknown) => {
        this.#options.onSnapshotFailed?.(group.id, peer, toError(error))
        this.#onUnopened(group.id, peer)
      },
    )
  }

  retryLater(group: RaftGroup, peer: NodeId, isRestoring: boolean): void {
    const retries = Math.max(0, (group.progress(peer)?.snapshotAttempts ?? 0) - 1)
    const ticksLeft = isRestoring ? RESTORE_TICKS : Math.min(RETRY_TICKS * 2 ** retries, RETRY_TICKS_MAX)
    this.#retries.push({ group, peer, ticksLeft })
  }

  tick(): void {
    for (let i = this.#retries.length - 1; i >= 0; i--) {
      const retry = this.#retries[i]!
      if (--retry.ticksLeft > 0) continue
      this.#retries.splice(i, 1)
      retry.group.snapshotFailed(retry.peer)
    }
  }
}
