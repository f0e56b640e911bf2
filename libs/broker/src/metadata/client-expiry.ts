import {
  CLIENT_TYPES,
  type ClientType,
  type ExpiryKind,
  expiryMsOf,
  type MetadataCommand,
  type MetadataState,
  REMOVED_CLIENTS_MAX,
} from '@sluice/metadata'

/**
 * How long clients have to return after an outage or a clock jump. Restarting the whole expiry period instead would let
 * regular leader changes postpone a long one forever.
 */
const GRACE_MS = 600_000

/** `expiryTime` of the leader's clock. */
type ExpiryTime = (lifetimeMs: number) => number | undefined

/** Finds expired registrations on the metadata leader. An instance lasts until the leader changes or its clock jumps. */
export class ClientExpiry {
  readonly #heardSince: number
  readonly #expiryTime: ExpiryTime
  #settings: MetadataState['settings'] | undefined
  #sweeps: readonly Sweep[] = []

  /** @param heardSince when the leader started to track activity */
  constructor(heardSince: number, expiryTime: ExpiryTime) {
    this.#expiryTime = expiryTime
    this.#heardSince = heardSince
  }

  /** Checks a bounded number of clients, and returns the commands that remove the expired ones. */
  round(state: MetadataState, now: number): readonly MetadataCommand[] {
    if (state.settings !== this.#settings) {
      this.#settings = state.settings
      this.#sweeps = CLIENT_TYPES.flatMap((type) =>
        (['ephemeral', type] as const).map((kind) => new Sweep(state, { type, kind }, this.#heardSince)),
      )
    }
    return this.#sweeps.flatMap((sweep) => sweep.step(now, this.#expiryTime) ?? [])
  }
}

interface Scope {
  readonly type: ClientType
  readonly kind: ExpiryKind
}

/** Scans one kind of registration in steps. After a full scan, it does nothing until the next client can expire. */
class Sweep {
  readonly #state: MetadataState
  readonly #scope: Scope
  readonly #expiryMs: number
  #remaining: Iterator<number> | undefined
  #nextScanAt: number

  constructor(state: MetadataState, scope: Scope, heardSince: number) {
    this.#state = state
    this.#scope = scope
    this.#expiryMs = Math.max(expiryMsOf(state.settings, scope.kind), state.settings.deadAfterMs[scope.type])
    this.#nextScanAt =
      this.#expiryMs === Infinity ? Infinity : heardSince + Math.min(this.#expiryMs, GRACE_MS)
  }

  step(now: number, expiryTime: ExpiryTime): MetadataCommand | undefined {
    const { type, kind } = this.#scope
    const clients = this.#state.clients(type)
    if (this.#remaining === undefined) {
      if (now < this.#nextScanAt) return undefined
      this.#remaining = kind === 'ephemeral' ? clients.ephemeral.values() : clients.ids()
      this.#nextScanAt = now + this.#expiryMs
    }
    const lastSeenAtMax = Math.floor(Math.min(now, expiryTime(this.#expiryMs) ?? 0)) - this.#expiryMs
    const ids: number[] = []
    for (let count = 0; count < REMOVED_CLIENTS_MAX && this.#remaining !== undefined; count++) {
      const next = this.#remaining.next()
      if (next.done === true) this.#remaining = undefined
      else if (this.#check(next.value, { now, lastSeenAtMax })) ids.push(next.value)
    }
    if (ids.length === 0) return undefined
    return {
      kind: 'remove-clients',
      at: now,
      type,
      ids,
      lastSeenAtMax,
      includesGroups: false,
      cause: 'expired',
    }
  }

  /** Returns whether a client has expired. An expired one also schedules a scan, in case its removal fails. */
  #check(id: number, { now, lastSeenAtMax }: Readonly<Record<'now' | 'lastSeenAtMax', number>>): boolean {
    const { type, kind } = this.#scope
    const { groupName, isEphemeral = false } = this.#state.clients(type).get(id)!
    if (groupName !== undefined || isEphemeral !== (kind === 'ephemeral')) return false
    const { status, lastSeenAt } = this.#state.healthCheck(type, id)!
    const expiresAt = lastSeenAt + this.#expiryMs
    // A client that was last seen during a clock jump is younger than it looks.
    const dueAt = expiresAt > now ? expiresAt : now + lastSeenAt - lastSeenAtMax
    this.#nextScanAt = Math.min(this.#nextScanAt, dueAt)
    return status === 'dead' && lastSeenAt <= lastSeenAtMax
  }
}
