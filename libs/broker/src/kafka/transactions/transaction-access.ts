import { Grants } from '@sluice/contracts'
import { ANONYMOUS, type Claimant, type TransactionDescription } from '@sluice/kafka-groups'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { ClusterSettings } from '@sluice/metadata'
import { isRevoked, keyIdOf } from '../../principal-id.js'
import type { KafkaAccess } from '../kafka-access.js'
import { KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'

type Parts = Pick<KafkaParts, 'source' | 'clock'>
type Sender = Pick<
  KafkaAccess,
  'tenant' | 'grants' | 'isToken' | 'isOperator' | 'wasAdmitted' | 'mayPublishAny' | 'mayView'
>
type Known = Pick<
  TransactionDescription,
  | 'transactionalId'
  | 'state'
  | 'topics'
  | 'partitions'
  | 'groups'
  | 'commitsOffsets'
  | 'owner'
  | 'ownerScopes'
>

/** An id's owner, compared with the sender of a request. */
interface Owner {
  readonly grants: Grants
  /** True if the sender may publish to every topic that the owner may. */
  readonly isPublishCovered: boolean
  readonly isConsumeCovered: boolean
}

/** The scopes of the admin key. They also stand in for unknown ones, which denies the most. */
const ALL_SCOPES = ['admin:*']
/** Every record of an id repeats a token's scopes, so longer ones are not stored. */
const STORED_SCOPES_LENGTH_MAX = 2048
const FINISHED: ReadonlySet<Known['state']> = new Set(['Empty', 'CompleteCommit', 'CompleteAbort'])

/** Returns true if a client's scopes allow a transactional id, regardless of who uses it now. */
export function mayTransact(access: Sender, transactionalId: string, settings: ClusterSettings): boolean {
  const { grants } = access
  if (grants === undefined || access.isOperator) return access.wasAdmitted
  const needsScope = grants.hasTransactScope || settings.requiresTransactScope === true
  return needsScope ? grants.namesId(transactionalId) : access.mayPublishAny
}

/** @throws KafkaError TRANSACTIONAL_ID_AUTHORIZATION_FAILED */
export function checkTransactScope(...question: Parameters<typeof mayTransact>): void {
  if (mayTransact(...question)) return
  const [access, transactionalId] = question
  const keyId = keyIdOf(access.tenant)
  const sender = keyId === undefined ? 'The client' : `Access key ${keyId}`
  throw new KafkaError(
    ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    `${sender} needs a scope transact that matches the transactional id ${JSON.stringify(transactionalId.slice(0, 200))}.`,
  )
}

/** Decides, for one request, what its sender may do with transactional ids that have an owner (ADR 58). */
export class TransactionAccess {
  readonly #access: Sender
  readonly #parts: Parts
  /** By their scopes. A list compares many ids of the same owner. */
  readonly #owners = new Map<readonly string[], Owner>()

  constructor(access: Sender, parts: Parts) {
    this.#access = access
    this.#parts = parts
  }

  /** The sender, as an id's record stores it. */
  get claimant(): Claimant {
    const { tenant: principal = ANONYMOUS.id, isToken, grants } = this.#access
    const isStored = isToken && grants!.scopes.join().length <= STORED_SCOPES_LENGTH_MAX
    return { principal, scopes: isStored ? grants!.scopes : undefined }
  }

  /** Returns true if the sender may fence the id's producer, and end its transaction. */
  mayUse(known: Known): boolean {
    const { source, clock } = this.#parts
    // The coordinator aborts a revoked key's transaction, so the sender cannot decide it.
    const isFree = known.state !== 'Ongoing' && isRevoked(known.owner, source.state, clock)
    return isFree || this.#matchesOwner(known)
  }

  /** Partitions and groups accept writes only from the principal that began the transaction, so only it may add more. */
  mayAdd(known: Known): boolean {
    const mayExtend = known.owner === this.#access.tenant || known.owner === ANONYMOUS.id
    return (known.state !== 'Ongoing' || mayExtend || this.#access.grants === undefined) && this.mayUse(known)
  }

  maySee(known: Known): boolean {
    const { settings } = this.#parts.source.state
    if (this.#access.mayView) return true
    return mayTransact(this.#access, known.transactionalId, settings) && this.#matchesOwner(known)
  }

  #matchesOwner(known: Known): boolean {
    const { grants, isOperator } = this.#access
    if (grants === undefined || isOperator) return true
    return FINISHED.has(known.state) ? this.#mayTakeOver(known, grants) : this.#mayEnd(known, grants)
  }

  /** A transaction may still lack most of its topics, so only the owner's scopes tell what ending it can affect. */
  #mayEnd(known: Known, grants: Grants): boolean {
    const { transactionalId, owner: principal, ownerScopes, topics, partitions, groups } = known
    if (partitions.length > 0 && !grants.allow('publish:{topic}', topics)) return false
    if (principal === ANONYMOUS.id) return true
    // The tokens of one subject can have different scopes.
    if (principal === this.#access.tenant)
      return ownerScopes === undefined || groups.length === 0 || this.#ownerOf(known, grants).isConsumeCovered
    const owner = this.#ownerOf(known, grants)
    const isIdCovered = grants.namesId(transactionalId) || !owner.grants.namesId(transactionalId)
    return isIdCovered && owner.isPublishCovered && owner.isConsumeCovered
  }

  #mayTakeOver(known: Known, grants: Grants): boolean {
    const { transactionalId, owner: principal, topics, commitsOffsets } = known
    if (principal === this.#access.tenant || grants.namesId(transactionalId)) return true
    if (principal === ANONYMOUS.id) return topics.every((topic) => grants.mayPublish(topic))
    const owner = this.#ownerOf(known, grants)
    if (owner.grants.namesId(transactionalId)) return false
    if (owner.isPublishCovered && owner.isConsumeCovered) return true
    // A narrower key needs what the latest transaction needed. Topics that the owner cannot have written do not count.
    const written = owner.grants.allow('publish:{topic}', topics) ? topics : ['*']
    return grants.allow('publish:{topic}', written) && (!commitsOffsets || owner.isConsumeCovered)
  }

  #ownerOf({ owner, ownerScopes }: Known, sender: Grants): Owner {
    const keyId = keyIdOf(owner)
    const scopes =
      (keyId === undefined ? ownerScopes : this.#parts.source.state.accessKey(keyId)?.scopes) ?? ALL_SCOPES
    if (!this.#owners.has(scopes)) {
      const grants = new Grants(scopes)
      this.#owners.set(scopes, {
        grants,
        isPublishCovered: sender.covers(grants, 'publish'),
        isConsumeCovered: sender.covers(grants, 'consume'),
      })
    }
    return this.#owners.get(scopes)!
  }
}
