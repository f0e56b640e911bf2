/**
 * A model of who has asked to keep what in a topic and its dead-letter topics. It shares no code with the cluster, and
 * gives only lower bounds: the times before which nothing may be deleted.
 */

export interface Group {
  readonly name: string
  letterTopic: string
  finishedMs?: number | undefined
  /** The periods of the group's dead letters, by the topic for which each was given. */
  readonly letterMs: Map<string, number>
  /** The latest period for dead letters, which protects them in every topic. */
  protectedMs?: number | undefined
  /** The periods that the group's latest requests have passed. */
  readonly asked: Periods
  /** The dead-letter topics that the group or its predecessors have used. */
  readonly used: Set<string>
  /** The topics that have been given a period since the group was deleted. */
  readonly released: Set<string>
  /** The topics whose own period has replaced the group's. */
  readonly overruledIn: Set<string>
  /** Whether the period of finished messages only protects them, because the topic's retention was removed since. */
  isSuspended?: boolean | undefined
  successor?: Group
  isDeleted?: boolean
}

export interface Periods {
  retentionAckedMs?: number
  deadLetterRetentionMs?: number
}

/** The shortest time for which a message must stay, and the rule that says so. */
export interface Bound {
  readonly ms: number
  readonly rule: string
}

/** The topic's side of one retention. */
interface Owner {
  ownMs?: number | undefined
  isRemoved?: boolean
  /** The lone group whose period has replaced the topic's own. */
  replacedBy?: Group | undefined
}

export class RetentionModel {
  readonly groups: Group[] = []
  readonly #topic: string
  readonly #owners = new Map<string, Owner>()
  /** The names of the topic's other readers. */
  readonly #readers = new Set<string>()
  /** The default dead-letter topic and those that groups have left, which count as shared by all groups. */
  readonly #common: Set<string>

  constructor(topic: string) {
    this.#common = new Set([`${topic}.dead`])
    this.#topic = topic
  }

  get existing(): readonly Group[] {
    return this.groups.filter(({ isDeleted }) => isDeleted !== true)
  }

  get running(): readonly Group[] {
    return this.existing.filter(({ successor }) => successor === undefined)
  }

  addGroup(name: string, letterTopic: string, predecessor?: Group): Group {
    const group = {
      name,
      letterTopic,
      finishedMs: predecessor?.finishedMs,
      protectedMs: predecessor?.protectedMs,
      isSuspended: predecessor?.isSuspended,
      letterMs: new Map(predecessor?.letterMs),
      asked: { ...predecessor?.asked },
      overruledIn: new Set(predecessor?.overruledIn),
      released: new Set<string>(),
      used: new Set(predecessor?.used),
    }
    if (predecessor !== undefined) predecessor.successor = group
    this.groups.push(group)
    this.move(group, letterTopic)
    return group
  }

  move(group: Group, letterTopic: string): void {
    if (group.letterTopic !== letterTopic) this.#common.add(group.letterTopic)
    group.letterTopic = letterTopic
    group.used.add(letterTopic)
    this.#endReplacements()
  }

  ask(group: Group, { retentionAckedMs, deadLetterRetentionMs }: Periods): void {
    const claim = (topic: string, key: keyof Periods, periodMs: number): void => {
      const owner = this.#ownerOf(topic)
      if (topic === this.#topic) owner.isRemoved = false
      const isShared = this.#common.has(topic) && this.existing.length > 1
      if (group.asked[key] !== periodMs && this.#isLone(group, topic) && !isShared) owner.replacedBy = group
      group.asked[key] = periodMs
    }
    if (retentionAckedMs !== undefined) {
      group.finishedMs = retentionAckedMs
      group.isSuspended = false
      claim(this.#topic, 'retentionAckedMs', retentionAckedMs)
    }
    if (deadLetterRetentionMs !== undefined) {
      group.protectedMs = deadLetterRetentionMs
      group.overruledIn.clear()
      group.letterMs.set(group.letterTopic, deadLetterRetentionMs)
      claim(group.letterTopic, 'deadLetterRetentionMs', deadLetterRetentionMs)
    }
  }

  /** A shorter period also takes the place of the period of the topic's only worker group. */
  alterTopic(topic: string, periodMs: number | null): void {
    this.#owners.set(topic, {
      ownMs: periodMs ?? undefined,
      isRemoved: periodMs === null && topic === this.#topic,
    })
    for (const group of this.groups) {
      if (periodMs === null) group.letterMs.delete(topic)
      // Only a later period of the topic ends the protection that a deleted group has left.
      else if (group.isDeleted === true) group.released.add(topic)
    }
    if (topic === this.#topic && periodMs === null) for (const group of this.groups) group.isSuspended = true
    if (periodMs === null) return
    const [only, other] = this.#groupsOf(topic)
    if (this.#common.has(topic) && this.existing.length > 1) return
    if (only === undefined || other !== undefined) return
    if (topic === this.#topic && periodMs < (only.finishedMs ?? 0)) only.finishedMs = undefined
    if (topic === this.#topic || periodMs >= Math.max(only.letterMs.get(topic) ?? 0, only.protectedMs ?? 0))
      return
    only.letterMs.delete(topic)
    only.overruledIn.add(topic)
  }

  deleteGroup(group: Group): void {
    group.isDeleted = true
    if (group.successor !== undefined) this.#common.add(group.letterTopic)
    this.#endReplacements()
  }

  addReader(name: string): void {
    this.#readers.add(name)
    this.#endReplacements()
  }

  deleteReader(name: string): void {
    this.#readers.delete(name)
  }

  finishedBound(): Bound {
    const periodsMs = this.existing.flatMap(({ finishedMs }) => finishedMs ?? [])
    const wasAsked = this.groups.some(({ asked }) => asked.retentionAckedMs !== undefined)
    const groupMs = periodsMs.length > 0 ? Math.max(...periodsMs) : undefined
    // The period of a deleted group still applies if no other group has one.
    return this.#bound(this.#topic, groupMs ?? (wasAsked ? 0 : undefined), 'finished')
  }

  /** The dead letters of a replaced group belong to its successor. */
  letterBound(writer: Group, topic: string): Bound {
    const { successor, letterMs, overruledIn, released } = writer
    const protectedMs = overruledIn.has(topic) ? 0 : (writer.protectedMs ?? 0)
    if (successor !== undefined) return this.letterBound(successor, topic)
    if (released.has(topic)) return this.#bound(topic, 0, 'failed')
    const givenMs = letterMs.get(topic)
    const { ownMs } = this.#ownerOf(topic)
    if (givenMs === undefined && ownMs === undefined) return this.#bound(topic, undefined, 'failed')
    return this.#bound(topic, Math.max(givenMs ?? ownMs!, protectedMs), 'failed')
  }

  #bound(topic: string, groupMs: number | undefined, state: string): Bound {
    const { ownMs, isRemoved, replacedBy } = this.#ownerOf(topic)
    if (isRemoved === true) return { ms: Infinity, rule: `${state}: the topic's retention is removed` }
    if (ownMs !== undefined && replacedBy === undefined && ownMs > (groupMs ?? 0))
      return { ms: ownMs, rule: `${state}: the topic's own period is longer` }
    if (groupMs === undefined) return { ms: Infinity, rule: `${state}: no period was given for this topic` }
    return { ms: groupMs, rule: `${state}: a group's period` }
  }

  #ownerOf(topic: string): Owner {
    const owner = this.#owners.get(topic) ?? {}
    this.#owners.set(topic, owner)
    return owner
  }

  #groupsOf(topic: string): readonly Group[] {
    return this.existing.filter(({ used }) => topic === this.#topic || used.has(topic))
  }

  #isLone(group: Group, topic: string): boolean {
    const [only, other] = this.#groupsOf(topic)
    return only === group && other === undefined && (topic !== this.#topic || this.#readers.size === 0)
  }

  #endReplacements(): void {
    for (const [topic, owner] of this.#owners)
      if (owner.replacedBy !== undefined && !this.#isLone(owner.replacedBy, topic))
        owner.replacedBy = undefined
  }
}
