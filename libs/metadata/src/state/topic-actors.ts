import { PackedRows } from './packed-rows.js'
import { registrationPacking } from './row-packings.js'

export interface TopicActor {
  readonly id: number
  readonly topic: string
  readonly createdAt: number
  /** The consumer group's name. It is unique within the topic, and never changes once it is set. */
  readonly groupName?: string
  readonly isEphemeral?: true
  readonly takeoverAttemptAt?: number
  readonly pauseSources?: readonly number[]
  readonly earlierLetterTopics?: readonly { readonly name: string }[]
  readonly leases?: { readonly deadLetterTopic: string; readonly filter?: string }
}

export type ClientIndex = Pick<
  TopicActors<TopicActor>,
  'size' | 'get' | 'ids' | 'of' | 'ephemeral' | 'awaitingTakeover'
>

export class TopicActors<T extends TopicActor> {
  readonly #byId = new PackedRows(registrationPacking<T>())
  readonly #byTopic = new Map<string, Set<number>>()
  readonly #filteredByTopic = new Map<string, Set<number>>()
  /** Consumer ids by topic and consumer group name. */
  readonly #byGroup = new Map<string, number>()
  readonly #ephemeral = new Set<number>()
  readonly #awaitingTakeover = new Set<number>()
  readonly #inheritingPause = new Set<number>()
  /** The ids of the consumers that have left each dead-letter topic. */
  readonly #earlierUsers = new Map<string, Set<number>>()
  /** The ids of the consumers that use each dead-letter topic. */
  readonly #deadLetterUsers = new Map<string, Set<number>>()

  get ephemeral(): ReadonlySet<number> {
    return this.#ephemeral
  }

  get awaitingTakeover(): ReadonlySet<number> {
    return this.#awaitingTakeover
  }

  get inheritingPause(): ReadonlySet<number> {
    return this.#inheritingPause
  }

  get size(): number {
    return this.#byId.size
  }

  get groupCount(): number {
    return this.#byGroup.size
  }

  get(id: number): T | undefined {
    return this.#byId.get(id)
  }

  ofGroup(topic: string, groupName: string): T | undefined {
    const id = this.#byGroup.get(groupKey(topic, groupName))
    return id === undefined ? undefined : this.#byId.get(id)
  }

  sendDeadLettersTo(topic: string): boolean {
    return this.#deadLetterUsers.has(topic)
  }

  deadLetterUsersOf(topic: string): ReadonlySet<number> {
    return this.#deadLetterUsers.get(topic) ?? NO_IDS
  }

  /** Returns the ids of the consumers that use this dead-letter topic, or have left it. */
  letterOwnersOf(topic: string): ReadonlySet<number> {
    const earlier = this.#earlierUsers.get(topic)
    const current = this.deadLetterUsersOf(topic)
    return earlier === undefined ? current : new Set([...current, ...earlier])
  }

  snapshot(): Iterable<T> {
    return this.#byId.snapshot()
  }

  /** Returns all ids in ascending order. */
  ids(): IterableIterator<number> {
    return this.#byId.ids()
  }

  /** Returns the consumers of all groups, in registration order. */
  groups(): readonly T[] {
    return Array.from(this.#byGroup.values(), (id) => this.#byId.get(id)!).sort((a, b) => a.id - b.id)
  }

  of(topic: string): ReadonlySet<number> {
    return this.#byTopic.get(topic) ?? NO_IDS
  }

  filteredOf(topic: string): ReadonlySet<number> {
    return this.#filteredByTopic.get(topic) ?? NO_IDS
  }

  put(actor: T): void {
    // A consumer never gains or loses its lease settings.
    if (actor.leases !== undefined) {
      this.#removeUser(this.get(actor.id))
      for (const { name } of actor.earlierLetterTopics ?? [])
        addTo(this.#earlierUsers, { id: actor.id, topic: name })
      addTo(this.#deadLetterUsers, { id: actor.id, topic: actor.leases.deadLetterTopic })
    }
    this.#byId.put(actor)
    if (actor.isEphemeral) this.#ephemeral.add(actor.id)
    else this.#ephemeral.delete(actor.id)
    if (actor.takeoverAttemptAt === undefined) this.#awaitingTakeover.delete(actor.id)
    else this.#awaitingTakeover.add(actor.id)
    if (actor.pauseSources === undefined) this.#inheritingPause.delete(actor.id)
    else this.#inheritingPause.add(actor.id)
    addTo(this.#byTopic, actor)
    if (actor.leases?.filter !== undefined) addTo(this.#filteredByTopic, actor)
    if (actor.groupName !== undefined) this.#byGroup.set(groupKey(actor.topic, actor.groupName), actor.id)
  }

  remove(id: number): void {
    const actor = this.#byId.get(id)
    if (actor === undefined) return
    this.#forget(actor)
    removeFrom(this.#byTopic, actor)
  }

  /** Removes all of a topic's producers or consumers from this set, and returns their ids. */
  removeOf(topic: string): readonly number[] {
    const ids = [...this.of(topic)]
    for (const id of ids) this.#forget(this.#byId.get(id)!)
    this.#byTopic.delete(topic)
    return ids
  }

  #removeUser(actor: T | undefined): void {
    if (actor?.leases === undefined) return
    const { id, leases, earlierLetterTopics = [] } = actor
    removeFrom(this.#deadLetterUsers, { id, topic: leases.deadLetterTopic })
    for (const { name } of earlierLetterTopics) removeFrom(this.#earlierUsers, { id, topic: name })
  }

  #forget(actor: T): void {
    const { id, topic, groupName } = actor
    this.#removeUser(actor)
    this.#inheritingPause.delete(id)
    this.#byId.delete(id)
    this.#ephemeral.delete(id)
    this.#awaitingTakeover.delete(id)
    removeFrom(this.#filteredByTopic, { id, topic })
    if (groupName !== undefined) this.#byGroup.delete(groupKey(topic, groupName))
  }
}

const NO_IDS: ReadonlySet<number> = new Set()

function addTo(byTopic: Map<string, Set<number>>, { id, topic }: Pick<TopicActor, 'id' | 'topic'>): void {
  const ids = byTopic.get(topic)
  if (ids === undefined) byTopic.set(topic, new Set([id]))
  else ids.add(id)
}

function removeFrom(
  byTopic: Map<string, Set<number>>,
  { id, topic }: Pick<TopicActor, 'id' | 'topic'>,
): void {
  const ids = byTopic.get(topic)
  if (ids?.delete(id) === true && ids.size === 0) byTopic.delete(topic)
}

/** The key is unambiguous, because a topic name has no slash. */
function groupKey(topic: string, groupName: string): string {
  return `${topic}/${groupName}`
}
