import { decodeConfiguration, encodeConfiguration, membersOf } from '../core/configuration.js'
import { type Configuration, EntryKind, type LogIndex, type NodeId, type Term } from '../core/types.js'
import type { GroupStorage, LogStore } from '../storage/log-store.js'
import { openWal } from '../wal/wal.js'
import { decodeAddressBook, encodeAddressBook } from './address-book.js'
import { SYNC_GROUP_ID, walDirectory } from './data-directory.js'
import { ForceRecoveryError } from './errors.js'
import { addressesById, type NodeAddress, parseNodeAddress } from './node-address.js'
import { type NodeIdentity, readIdentity } from './node-identity.js'

/**
 * Gives the forced entry a term that no other node has used, although others may have elected leaders since this node
 * stopped. Two different entries with the same index and term would make their logs appear to match.
 */
const TERMS_SKIPPED = 1_000_000

/** What an operator sees before and after a forced recovery. */
export interface RecoveryReport {
  readonly node: string
  /** The last index of this node's log. Force the recovery only on the surviving node whose log is the most up to date. */
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  /** Log entries up to this index are known to be committed. Later entries may or may not be. */
  readonly commitIndex: LogIndex
  /** The group's current members that the operator did not list as survivors. Log entries that only they have are lost. */
  readonly lost: readonly string[]
  readonly survivors: readonly string[]
  /** Term of the log entry that made the surviving nodes the only voters, or `undefined` if nothing was changed. */
  readonly term: Term | undefined
}

export interface ForceRecoveryOptions {
  readonly dataDirectory: string
  /** The surviving nodes, which become the group's only voters. They must include this node. */
  readonly survivors: readonly NodeAddress[]
  /**
   * Confirms that acknowledged log entries may be lost. If false, the forced recovery is a dry run that only returns
   * the report.
   */
  readonly acceptLoss: boolean
}

/**
 * Recovers a group that has permanently lost its majority. Appends a configuration entry to the log of this stopped
 * node that makes the surviving nodes the only voters.
 *
 * This bypasses consensus, which is dangerous. An entry that was acknowledged by a majority without this node is lost,
 * and a lost node must never rejoin with its old data. Run it on one survivor only: the one with the most up-to-date
 * log (by last term, then last index). The other survivors adopt its log when they start.
 *
 * @throws ForceRecoveryError if the survivors are invalid or the log has no group. Nothing was changed.
 * @throws IdentityError, WalLockedError (the node is running), WalCorruptError
 */
export async function forceRecovery(options: ForceRecoveryOptions): Promise<RecoveryReport> {
  const identity = await readIdentity(options.dataDirectory)
  const survivors = addressesById(options.survivors)
  if (survivors.size === 0)
    throw new ForceRecoveryError('a forced recovery requires at least one surviving node')
  const self = [...survivors.values()].find(({ text }) => text === identity.address)
  if (self === undefined)
    throw new ForceRecoveryError(
      `this node, ${identity.address}, is not among the survivors: add it to the list`,
    )
  const failed = Promise.withResolvers<never>()
  failed.promise.catch(() => undefined)
  const wal = await openWal({
    directory: walDirectory(options.dataDirectory),
    nodeUuid: identity.uuid,
    onFatal: (error) => failed.reject(error),
  })
  try {
    const log = wal.group(SYNC_GROUP_ID)
    if (log === undefined)
      throw new ForceRecoveryError('the log contains no Raft group: this node has never been a member of one')
    const report = reportOf(log, identity, survivors)
    if (!options.acceptLoss) return report
    const term = await rewrite(wal, log, { self: self.id, survivors, failed })
    return { ...report, term }
  } finally {
    await wal.close()
  }
}

export function explainRecovery(report: RecoveryReport): string {
  const { node, lastIndex, lastTerm, commitIndex, lost, survivors } = report
  return [
    `The log of ${node} ends at entry ${lastIndex} of term ${lastTerm}. Entries up to ${commitIndex} are known to be committed.`,
    `Recovery makes ${survivors.join(', ')} the only voters, without consensus.`,
    lost.length === 0
      ? 'No known member is removed.'
      : `These members are removed permanently, with every entry that only they have: ${lost.join(', ')}.`,
    'Acknowledged entries may be lost. Run this on one survivor only: the one with the most up-to-date log',
    '(by last term, then last index). Never restart a removed node with its old data.',
  ].join('\n')
}

function reportOf(
  log: GroupStorage,
  identity: NodeIdentity,
  survivors: ReadonlyMap<NodeId, NodeAddress>,
): RecoveryReport {
  const members = addressesById(identity.members.map(parseNodeAddress))
  const present = presentConfiguration(log)
  if (present !== undefined)
    for (const [id, known] of decodeAddressBook(present.context)) members.set(id, known)
  const ids = present === undefined ? [...members.keys()] : membersOf(present)
  const lost = ids.filter((id) => !survivors.has(id))
  return {
    node: identity.address,
    lastIndex: log.lastIndex,
    lastTerm: log.term(log.lastIndex) ?? 0,
    commitIndex: log.hardState.commit,
    lost: lost.map((id) => members.get(id)?.text ?? `node ${id}`).sort(),
    survivors: [...survivors.values()].map(({ text }) => text).sort(),
    term: undefined,
  }
}

/** Returns the log's latest configuration, committed or not, or `undefined` if there is only the initial one. */
function presentConfiguration(log: GroupStorage): Configuration | undefined {
  const bytes = log.configurationEntries().at(-1)?.data ?? log.baseConfiguration
  return bytes === undefined ? undefined : decodeConfiguration(bytes)
}

async function rewrite(
  store: LogStore,
  log: GroupStorage,
  recovery: {
    readonly self: NodeId
    readonly survivors: ReadonlyMap<NodeId, NodeAddress>
    readonly failed: PromiseWithResolvers<never>
  },
): Promise<Term> {
  const { self, survivors, failed } = recovery
  // Record a vote for this node, as if it had won the term, so that it cannot vote for another node in it.
  const term = log.hardState.term + TERMS_SKIPPED
  const configuration: Configuration = {
    voters: [...survivors.keys()].sort((a, b) => a - b),
    votersOutgoing: [],
    learners: [],
    promotable: [],
    context: encodeAddressBook([...survivors.values()]),
  }
  const durable = Promise.withResolvers<undefined>()
  const entry = {
    index: log.lastIndex + 1,
    term,
    kind: EntryKind.CONFIGURATION,
    data: encodeConfiguration(configuration),
  }
  const hardState = { term, vote: self, commit: log.hardState.commit }
  store.append([{ group: log.id, hardState, entries: [entry] }], () => durable.resolve(undefined))
  await Promise.race([durable.promise, failed.promise])
  return term
}
