/** All topics use the same names and keys, so that a command which confuses them does damage. */
export const TOPIC_NAMES = ['mail', 'reports']
export const GROUP_NAMES = ['workers', 'billing', 'audit', 'search']
export const KEYS = ['k1', 'k2']
export const TYPES = ['invoice', 'news']
/** The id of each topic's schedule, and of its ticks. */
export const SCHEDULE_ID = 'tick'

/** What the cluster owes for a job. One that `isOwed` must stay runnable or retriable. */
export const EXPECTATIONS = {
  open: { isOwed: true, mayRun: true },
  failed: { isOwed: true, mayRun: false },
  /** A seek has reopened a failed job, which keeps its dead letter until it ends again. */
  replayed: { isOwed: true, mayRun: true },
  completed: { isOwed: false, mayRun: false },
  cancelling: { isOwed: false, mayRun: false },
  cancelled: { isOwed: false, mayRun: false },
  /** Its dead letter was discarded, republished or deleted with its topic. */
  discarded: { isOwed: false, mayRun: false },
  /** It is before the group's start, or a seek has passed it. */
  skipped: { isOwed: false, mayRun: false },
  filtered: { isOwed: false, mayRun: false },
  /** The filter rejects it, but that of a replaced group did not, so its status can be the one in that group. */
  left: { isOwed: false, mayRun: false },
  /** A documented race decides, such as a late ack. The job's next delivery ends the uncertainty. */
  uncertain: { isOwed: false, mayRun: true },
} as const

export type Expectation = keyof typeof EXPECTATIONS

type Match = string | { readonly prefix: string } | { readonly not: Match }

export interface Filter {
  readonly key?: Match
  readonly headers?: { readonly type: Match }
}

export interface Position {
  readonly partition: string
  readonly offset: number
  readonly timestamp: number
}

export interface Message {
  /** The header `id`, which ticks and republished copies share. */
  readonly id: string
  /** Unique, unlike `id`. */
  readonly name: string
  readonly key: string | undefined
  readonly type: string
  /** The options of its publish request. */
  readonly fields: Readonly<Record<string, unknown>>
  /** The id of the group that its `dedup_group` named when it was published. */
  readonly dedupGroupId?: number | undefined
  /** It may have rejected a publish with `dedup_until: removed`, and then keeps its key as if it had that option. */
  mayKeepKey?: true
  /** It was not appended before this time. */
  dueAt: number
  /** A manual retry or a redrive may have exempted one of its jobs from its deadline. */
  wasRetried?: true
  /** One of its jobs has run, so it may be backing off. */
  wasDelivered?: true
  /** A crashed worker or a restore may have left a lease that `Swarm.leases` lacks. */
  mayHaveUnknownLease?: true
  /** A group has cancelled it for itself alone while it was delayed. */
  isPartlyCancelled?: true
  /** Absent until the message is seen in its topic. */
  position?: (Position & { readonly seenAt: number }) | undefined
  /** `withdrawn` while it was delayed, `expired` by a retention limit or compaction, or `uncertain` after a race. */
  fate?: 'withdrawn' | 'expired' | 'uncertain' | undefined
}

export interface Group {
  readonly id: number
  readonly topic: string
  readonly name: string
  readonly filter: Filter | undefined
  /** The name of its worker, in partition order. */
  member: string | undefined
  /** The groups that it has replaced, newest first. */
  predecessors: readonly Pick<Group, 'id' | 'name' | 'filter'>[]
  /** An abandoned replacement has paused it, so it may resume at any time. */
  mayResume?: boolean
  /** By message name. */
  readonly jobs: Map<string, Expectation>
  /** The messages whose dead letter must exist, by name. */
  readonly letters: Set<string>
  /** The jobs that are past their deadline, but have failed for another reason. */
  lateFailures?: Set<string>
}

/** The model of a topic. It is plain data, which a backup clones. */
export interface Topic {
  readonly name: string
  /** The last value of every setting that the topic has ever had. */
  readonly settings: Record<string, unknown>
  readonly messages: Message[]
  /** The ids that may be stored more than once. */
  readonly repeatable: Set<string>
  /** The number of transaction markers and aborted messages, which have offsets but no jobs. */
  hiddenCount: number
  groups: Group[]
}

export function addMessage(topic: Topic, message: Message): void {
  topic.messages.push(message)
  for (const group of topic.groups) group.jobs.set(message.name, firstExpectation(group, message))
}

export function firstExpectation(group: Group, message: Message): Expectation {
  if (!matches(group, message)) return 'filtered'
  if (message.fate === 'withdrawn') return 'cancelled'
  return message.fate === 'uncertain' ? 'uncertain' : 'open'
}

export function expectationOf(group: Group, { name }: Message): Expectation {
  return group.jobs.get(name)!
}

export function messageAt(
  topic: Topic,
  { partition, offset }: Omit<Position, 'timestamp'>,
): Message | undefined {
  return topic.messages.find(
    ({ position }) => position?.partition === partition && position.offset === offset,
  )
}

export function jobIdOf({ partition, offset, timestamp }: Position): string {
  return `${partition.split('.').at(-1)!}:${offset}:${timestamp}`
}

/** Returns the ids of the existing or replaced groups with this name. The name now refers to the first. */
export function idsOfName({ groups }: Topic, name: string | undefined): readonly number[] {
  const known = [...groups, ...groups.toReversed().flatMap(({ predecessors }) => predecessors)]
  return known.filter((group) => group.name === name).map(({ id }) => id)
}

/** Returns the group with this consumer id or name and its successors: the running ones first, and then the newest. */
export function familyOf(topic: Topic, reference: number | string): readonly Group[] {
  const wanted = typeof reference === 'number' ? reference : idsOfName(topic, reference)[0]
  const family = topic.groups.filter((group) =>
    [group, ...group.predecessors].some(({ id }) => id === wanted),
  )
  const isReplaced = ({ id }: Group): boolean =>
    family.some(({ predecessors }) => predecessors.some((one) => one.id === id))
  return family.reverse().sort((a, b) => Number(isReplaced(a)) - Number(isReplaced(b)))
}

/** Returns the member of a family that now has a job. That is a replaced group if the job was left behind. */
export function ownerOf(topic: Topic, reference: number | string, message?: Message): Group | undefined {
  const family = familyOf(topic, reference)
  if (message === undefined) return family[0]
  return family.find((group) => matches(group, message) && !wasHandedOn(topic, group, message)) ?? family[0]
}

/** A job stays with the successor that took it over, also if that has since been replaced and deleted. */
function wasHandedOn({ groups }: Topic, old: Group, message: Message): boolean {
  return groups.some(({ predecessors }) => {
    const index = predecessors.findIndex(({ id }) => id === old.id)
    return index > 0 && matches(predecessors[index - 1]!, message)
  })
}

/** Returns the other running groups that share a predecessor with this one, and match the message through a widened filter. */
export function rivalsOf(topic: Topic, group: Group, message: Message): readonly Group[] {
  const family = familyOf(topic, (group.predecessors.at(-1) ?? group).id)
  return currentGroups(topic).filter(
    (other) => other !== group && family.includes(other) && matches(other, message),
  )
}

/** Returns the groups that have not been replaced. */
export function currentGroups(topic: Topic): readonly Group[] {
  return topic.groups.filter((group) => ownerOf(topic, group.id) === group)
}

/** Independent of the product's implementation, which it checks. */
export function matches({ filter }: Pick<Group, 'filter'>, { key, type }: Message): boolean {
  return isMatch(filter?.key, key) && isMatch(filter?.headers?.type, type)
}

function isMatch(match: Match | undefined, value: string | undefined): boolean {
  if (match === undefined) return true
  if (typeof match === 'string') return match === value
  return 'not' in match ? !isMatch(match.not, value) : value?.startsWith(match.prefix) === true
}

/** Records that a job's dead letter may be removed. The groups that this one has replaced share that dead letter. */
export function releaseLetter(topic: Topic, group: Group, message: Message): void {
  const { name } = message
  group.letters.delete(name)
  const rivals = rivalsOf(topic, group, message)
  for (const one of rivals.length === 0 ? [] : [group, ...rivals]) {
    one.letters.delete(name)
    one.jobs.set(name, 'uncertain')
  }
  for (const old of topic.groups) {
    if (!group.predecessors.some(({ id }) => id === old.id)) continue
    old.letters.delete(name)
    if (old.jobs.get(name) === 'failed' || old.jobs.get(name) === 'replayed') old.jobs.set(name, 'uncertain')
  }
}
