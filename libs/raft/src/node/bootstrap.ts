import { decode, encode } from '@msgpack/msgpack'
import { NodeRequestError } from './node-request.js'

/** A node's knowledge about the bootstrap of its groups. */
export interface BootstrapView {
  /** True if the node is a full member of the group, with its durable state intact. */
  readonly isMember: boolean
  /**
   * The UUIDs of the initial members that are known to be blank, by address, including the node itself. On a member,
   * these are the UUIDs that the group was bootstrapped with. Empty on a node that is recovering or has recovered.
   */
  readonly blank: Readonly<Record<string, string>>
}

export type BootstrapDecision =
  /** No initial member has ever taken part, so all of them bootstrap a new group. */
  | { readonly kind: 'begins'; readonly blank: Readonly<Record<string, string>> }
  /** The group already exists. This node may have voted or acknowledged entries in it before losing its data. */
  | { readonly kind: 'exists' }

/**
 * Determines whether a node without data is an initial member of a new group, or has lost its data. An empty directory
 * looks the same in both cases, so the node asks the other initial members:
 *
 * - If any initial member is already taking part, the group exists.
 * - The group is new once every initial member reports the same UUIDs for all of them. Each has then heard from all the
 * others while it was still blank. A UUID is blank from its creation until its node takes part, so at one moment all of
 * them were blank, and no node had any data of a group.
 *
 * As long as one initial member keeps its data, no second group is bootstrapped, however many others lose theirs.
 */
export class Bootstrap {
  readonly #self: string
  readonly #uuid: string
  readonly #members: readonly string[]
  readonly #views = new Map<string, BootstrapView>()
  #knowsGroup = false

  /** @param members the group's initial members, including this node. Empty on a node that joins later. */
  constructor(parts: { readonly self: string; readonly uuid: string; readonly members: readonly string[] }) {
    this.#self = parts.self
    this.#uuid = parts.uuid
    this.#members = parts.members
  }

  /** The view that this node sends to its peers. */
  get view(): BootstrapView {
    const blank: Record<string, string> = { [this.#self]: this.#uuid }
    for (const [address, view] of this.#views) blank[address] = view.blank[address]!
    return { isMember: false, blank }
  }

  /** Members that have not responded yet. */
  get missing(): readonly string[] {
    return this.#members.filter((member) => member !== this.#self && !this.#views.has(member))
  }

  get decision(): BootstrapDecision | undefined {
    if (this.#members.length === 0 || this.#knowsGroup) return { kind: 'exists' }
    const { blank } = this.view
    const agrees = this.#members.every(
      (member) => member === this.#self || isSame(this.#members, this.#views.get(member)?.blank, blank),
    )
    return agrees ? { kind: 'begins', blank } : undefined
  }

  /**
   * @param view `undefined` if the member runs an older version without this request. It then counts as taking part.
   */
  hear(member: string, view: BootstrapView | undefined): BootstrapDecision | undefined {
    if (view?.isMember === false) {
      if (this.#members.includes(member) && view.blank[member] !== undefined) this.#views.set(member, view)
    } else if (view?.blank[this.#self] === this.#uuid) {
      // The group was bootstrapped with this node's current UUID, and this node has not taken part since.
      return { kind: 'begins', blank: view.blank }
    } else {
      this.#knowsGroup = true
    }
    return this.decision
  }
}

function isSame(
  members: readonly string[],
  theirs: Readonly<Record<string, string>> | undefined,
  own: Readonly<Record<string, string>>,
): boolean {
  return members.every((member) => own[member] !== undefined && theirs?.[member] === own[member])
}

/*
 * MessagePack: [version = 1, isMember, {address: uuid as 32 hexadecimal digits}]
 */
const VERSION = 1
const MEMBERS_MAX = 1024
const TEXT_BYTES_MAX = 512

export function encodeBootstrapView({ isMember, blank }: BootstrapView): Uint8Array {
  return encode([VERSION, isMember, blank])
}

/** @throws NodeRequestError */
export function decodeBootstrapView(bytes: Uint8Array): BootstrapView {
  let value: unknown
  try {
    const limits = {
      maxArrayLength: 3,
      maxMapLength: MEMBERS_MAX,
      maxStrLength: TEXT_BYTES_MAX,
      maxBinLength: 0,
    }
    value = decode(bytes, limits)
  } catch (cause) {
    throw new NodeRequestError('cannot decode the bootstrap view', { cause })
  }
  const [version, isMember, blank] = Array.isArray(value) ? (value as readonly unknown[]) : []
  if (version !== VERSION || typeof isMember !== 'boolean' || typeof blank !== 'object' || blank === null)
    throw new NodeRequestError('the bootstrap view has an unsupported format')
  if (!Object.values(blank).every((uuid) => typeof uuid === 'string'))
    throw new NodeRequestError('the bootstrap view contains a UUID that is not a string')
  return { isMember, blank: blank as Record<string, string> }
}
