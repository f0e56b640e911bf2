import { BrokerError } from '@sluice/domain'

/**
 * The names are public API, and are never renamed or reused. Events about clients, Kafka groups and replica moves are
 * retained in separate buffers, so that a flood of them cannot evict cluster events.
 */
const AUDIT_KINDS = {
  'cluster-founded': { of: 'cluster' },
  'settings-changed': { of: 'cluster' },
  'feature-level-raised': { of: 'cluster' },
  'broker-added': { of: 'cluster' },
  'broker-changed': { of: 'cluster' },
  'broker-state-changed': { of: 'cluster' },
  'broker-removed': { of: 'cluster' },
  'plan-started': { of: 'cluster' },
  'plan-cancelled': { of: 'cluster' },
  'recovery-begun': { of: 'cluster' },
  'broker-lost': { of: 'cluster' },
  'partition-recovered': { of: 'cluster' },
  'recovery-ended': { of: 'cluster' },
  'plan-ended': { of: 'cluster' },
  'move-started': { of: 'moves' },
  'replicas-moved': { of: 'moves' },
  'move-undoing': { of: 'moves' },
  'move-undone': { of: 'moves' },
  'move-failed': { of: 'moves' },
  'move-skipped': { of: 'moves' },
  'replica-dropped': { of: 'moves' },
  'broker-dead': { of: 'cluster' },
  'broker-alive': { of: 'cluster' },
  'clock-wrong': { of: 'cluster' },
  'clock-right': { of: 'cluster' },
  'topic-created': { of: 'cluster' },
  'topic-changed': { of: 'cluster' },
  'topic-deleted': { of: 'cluster' },
  'partition-added': { of: 'cluster' },
  'partition-closed': { of: 'cluster' },
  'partition-removed': { of: 'cluster' },
  'access-key-created': { of: 'cluster' },
  'access-key-revoked': { of: 'cluster' },
  'transaction-aborted': { of: 'cluster' },
  'transactional-id-freed': { of: 'cluster' },
  'kafka-groups-evicted': { of: 'groups' },
  'kafka-groups-expired': { of: 'groups' },
  'producer-dead': { of: 'clients' },
  'producer-alive': { of: 'clients' },
  'consumer-dead': { of: 'clients' },
  'consumer-alive': { of: 'clients' },
  'consumer-changed': { of: 'clients' },
  'group-deleted': { of: 'clients' },
  'clients-expired': { of: 'clients' },
  'clients-deleted': { of: 'cluster' },
} as const satisfies Record<string, { of: 'cluster' | 'moves' | 'clients' | 'groups' }>

export type AuditKind = keyof typeof AUDIT_KINDS

export interface AuditEvent {
  /** A cluster-wide sequence number that starts at 1 and is never reused. */
  readonly id: number
  /** Time of the event, in milliseconds since the epoch. */
  readonly at: number
  readonly kind: AuditKind
  /**
   * The affected entity, such as `broker/3`, `topic/orders`, `partition/orders.2`, `producer/7`, `plan/4` or `cluster`.
   */
  readonly subject: string
  readonly reason: string
  /** The API request or broker that requested the change. Absent if the command names no requester. */
  readonly by?: string
  /** Set on an event about a consumer group, which is retained apart from the events of short-lived clients. */
  readonly isOfGroup?: true
}

/** The oldest are evicted first. */
export const AUDIT_EVENTS_PER_CATEGORY_MAX = 2000

export interface AuditSnapshot {
  readonly nextId: number
  readonly events: readonly AuditEvent[]
}

/** The cluster's most recent audit events. They are part of the replicated state, so every broker has the same ones. */
export class AuditTrail {
  #nextId = 1
  readonly #events = {
    cluster: new Map<number, AuditEvent>(),
    moves: new Map<number, AuditEvent>(),
    sluiceGroups: new Map<number, AuditEvent>(),
    clients: new Map<number, AuditEvent>(),
    groups: new Map<number, AuditEvent>(),
  }

  record(event: Omit<AuditEvent, 'id'>): AuditEvent {
    const recorded = { id: this.#nextId++, ...event }
    this.#keep(recorded)
    return recorded
  }

  all(): readonly AuditEvent[] {
    return Object.values(this.#events)
      .flatMap((events) => [...events.values()])
      .sort((a, b) => a.id - b.id)
  }

  /** Returns the events of one kind, oldest first, except for those about consumer groups. */
  ofKind(kind: AuditKind): readonly AuditEvent[] {
    return [...this.#events[AUDIT_KINDS[kind].of].values()].filter((event) => event.kind === kind)
  }

  toJSON(): AuditSnapshot {
    return { nextId: this.#nextId, events: this.all() }
  }

  /**
   * The trail must be empty.
   * @throws BrokerError UNSUPPORTED_VERSION if an event kind is from a newer version
   */
  load({ nextId, events }: AuditSnapshot): void {
    this.#nextId = nextId
    for (const event of events) {
      if (!Object.hasOwn(AUDIT_KINDS, event.kind))
        throw new BrokerError(
          'UNSUPPORTED_VERSION',
          `this version does not support the audit event kind ${event.kind}`,
          {
            field: 'audit',
          },
        )
      this.#keep(event)
    }
  }

  #keep(event: AuditEvent): void {
    const events = this.#events[event.isOfGroup ? 'sluiceGroups' : AUDIT_KINDS[event.kind].of]
    events.set(event.id, event)
    // A Map iterates in insertion order, so the first key is the oldest.
    if (events.size > AUDIT_EVENTS_PER_CATEGORY_MAX) events.delete(events.keys().next().value!)
  }
}
