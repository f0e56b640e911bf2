import { unreachable, invariant } from '@sluice/foundation'
import {
  type Configuration,
  type Entry,
  type HardState,
  type LogIndex,
  type NodeId,
  type SnapshotMeta,
  Role,
  type Term,
} from '../core/types.js'
import type { PeerProgress } from '../core/progress.js'
import type { RaftGroup } from '../host/raft-group.js'
import type { ReadOutcome } from '../host/waiting-reads.js'
import type { MemoryLog } from '../storage/memory-log.js'
import type { Call, CallOutcome } from './call.js'
import type { GroupIncarnation } from './group-incarnation.js'
import { encodeCommand } from './invariants/fingerprint.js'
import type { ObservedDisk, ObservedReplica } from './invariants/invariant-check.js'
import { DurableLog, SimLog } from './sim-log.js'
import type { SimMachine } from './sim-machine.js'
import type { Dependencies } from './dependencies.js'

type FinalOutcome = Exclude<CallOutcome, 'pending'>

interface Proposal {
  readonly call: Call
  readonly index: LogIndex
  readonly term: Term
}

/** A Raft group's replica on one simulated node, from when it is opened until it is closed or its process ends. */
export class SimReplica implements ObservedReplica {
  readonly node: NodeId
  readonly opening: number
  readonly incarnation: GroupIncarnation
  readonly machine: SimMachine
  readonly group: RaftGroup
  role: Role = Role.FOLLOWER
  term: Term = 0
  leader: NodeId | 0 = 0
  commit: LogIndex = 0
  applied: LogIndex = 0
  isQuiesced = false
  changedFrom = Number.POSITIVE_INFINITY
  readonly #around: Dependencies
  readonly #durable: () => DurableLog | undefined
  readonly #silentTicks: (peer: NodeId) => number
  #hardState: HardState | undefined
  #isUnsettled = true
  /**
   * Client writes that were proposed to Raft and await their outcome. Several may have the same log index, in different
   * terms.
   */
  #proposals: Proposal[] = []
  readonly #reads = new Set<Call>()

  constructor(parts: {
    readonly node: NodeId
    readonly opening: number
    readonly incarnation: GroupIncarnation
    readonly machine: SimMachine
    readonly group: RaftGroup
    readonly around: Dependencies
    readonly durable: () => DurableLog | undefined
    readonly silentTicks: (peer: NodeId) => number
  }) {
    this.node = parts.node
    this.opening = parts.opening
    this.incarnation = parts.incarnation
    this.machine = parts.machine
    this.group = parts.group
    this.#around = parts.around
    this.#durable = parts.durable
    this.#silentTicks = parts.silentTicks
    this.#look()
    this.incarnation.checks.opened(this)
  }

  get configuration(): Configuration {
    return this.group.configuration
  }

  get simLog(): SimLog {
    const { log } = this.group
    invariant(log instanceof SimLog, 'the log of a simulated node must be a SimLog')
    return log
  }

  get log(): MemoryLog {
    return this.simLog.memory
  }

  get hardState(): HardState {
    return this.simLog.hardState
  }

  get disk(): ObservedDisk {
    return this.#durable() ?? new DurableLog(this.simLog)
  }

  get stateHash(): number {
    return this.machine.state.hash
  }

  get waitingCount(): number {
    return this.#reads.size
  }

  get isLeader(): boolean {
    return this.group.isLeader
  }

  silentTicks(peer: NodeId): number {
    return this.#silentTicks(peer)
  }

  progress(peer: NodeId): PeerProgress | undefined {
    return this.group.progress(peer)
  }

  /**
   * Runs the invariant checks after an event on the node.
   * @param isCurrent true if the replica has no output waiting to be processed
   */
  observe(isCurrent: boolean): void {
    const changed = this.#look()
    const { checks } = this.incarnation
    if (changed) checks.stepped(this)
    if (!isCurrent) {
      this.#isUnsettled ||= changed
      return
    }
    this.changedFrom = this.log.takeChangedFrom()
    const isNews = changed || this.#isUnsettled || this.changedFrom !== Number.POSITIVE_INFINITY
    if (!isNews && this.role !== Role.LEADER) return
    this.#isUnsettled = false
    checks.settled(this)
  }

  /** About half of the single writes go through `reserve` instead of `propose`, and some proposals wait, so that faults hit every path. */
  propose(calls: readonly Call[], sizeBytes: number): void {
    const { tag } = this.incarnation
    const commands = calls.map(({ serial, kind, key, expected }) =>
      encodeCommand({ serial, key, expected, tag, isSwap: kind === 'swap' }, sizeBytes),
    )
    const first = calls[0]!.serial
    const reserved = calls.length === 1 && first % 2 === 0 ? commands[0] : undefined
    const outcome =
      reserved === undefined
        ? this.group.propose(commands, { mayWait: first % 5 < 3, defersWrite: first % 5 < 2 })
        : this.group.reserve(reserved.length, () => reserved)
    if (outcome.kind !== 'accepted') {
      for (const call of calls) this.#respond(call, 'refused')
      return
    }
    const { firstIndex, term } = outcome
    calls.forEach((call, i) => this.#proposals.push({ call, index: firstIndex + i, term }))
    if (this.#around.sabotage !== 'acknowledges-before-commit') return
    calls.forEach((call, i) => {
      call.index = firstIndex + i
      this.#respond(call, 'done')
    })
    this.#proposals = []
  }

  read(call: Call): void {
    this.#reads.add(call)
    if (this.#around.sabotage === 'never-answers-reads') return
    if (this.#around.sabotage === 'reads-without-asking') this.#readDone(call, { kind: 'ready', index: 0 })
    else this.group.readIndex((outcome) => this.#readDone(call, outcome))
  }

  entryApplied(entry: Entry, previous: number): void {
    this.incarnation.checks.applied(this, entry)
    this.#settle(({ call, index, term }) => {
      if (index === entry.index && term === entry.term) {
        call.index = index
        call.previous = previous
        return 'done'
      }
      // Terms in a log never decrease, so no entry of an earlier term can follow this one.
      return index <= entry.index || term < entry.term ? 'refused' : undefined
    })
  }

  snapshotTaken(meta: SnapshotMeta, about: { stateHash: number; isRestored: boolean }): void {
    this.incarnation.checks.snapshot(this, meta, about)
    const { counts } = this.#around
    if (!about.isRestored) {
      counts.snapshotsMade++
      return
    }
    counts.snapshotsInstalled++
    this.#settle(({ index, term }) => {
      if (index <= meta.index) return 'unknown'
      return term < meta.term ? 'refused' : undefined
    })
  }

  close(): void {
    this.machine.close()
    this.abandon()
  }

  /** Ends all pending client operations: writes with an unknown outcome, and reads as rejected. */
  abandon(): void {
    this.#settle(() => 'unknown')
    for (const call of this.#reads) this.#respond(call, 'refused')
    this.#reads.clear()
  }

  /**
   * Copies the group's current role, term, leader and indexes for the invariant checks. Returns true if any of them
   * changed.
   */
  #look(): boolean {
    const { group } = this
    const { role, term, leader } = group.state
    const { commit, applied, isQuiesced } = group
    const { hardState } = this
    const isSame =
      role === this.role &&
      term === this.term &&
      leader === this.leader &&
      commit === this.commit &&
      applied === this.applied &&
      isQuiesced === this.isQuiesced &&
      hardState === this.#hardState
    if (isSame) return false
    const { trace, counts } = this.#around
    if (role === Role.LEADER && this.role !== Role.LEADER) counts.elections++
    if (isQuiesced && !this.isQuiesced) counts.sleeps++
    this.role = role
    this.term = term
    this.leader = leader
    this.commit = commit
    this.applied = applied
    this.isQuiesced = isQuiesced
    this.#hardState = hardState
    trace.replica(this.#around.now(), this)
    return true
  }

  /** Completes the pending client writes for which `outcomeOf` returns an outcome. */
  #settle(outcomeOf: (proposal: Proposal) => FinalOutcome | undefined): void {
    if (this.#proposals.length === 0) return
    const proposals = this.#proposals
    this.#proposals = []
    for (const proposal of proposals) {
      const outcome = outcomeOf(proposal)
      if (outcome === undefined) this.#proposals.push(proposal)
      else this.#respond(proposal.call, outcome)
    }
  }

  #readDone(call: Call, outcome: ReadOutcome): void {
    if (!this.#reads.delete(call)) return
    switch (outcome.kind) {
      case 'ready': {
        const { serial, index } = this.machine.state.register(call.key)
        call.previous = serial
        call.index = index
        call.applied = this.machine.state.applied
        this.#respond(call, 'done')
        break
      }
      case 'not-leader':
      case 'overloaded':
        this.#respond(call, 'refused')
        break
      default:
        unreachable(outcome)
    }
  }

  #respond(call: Call, outcome: FinalOutcome): void {
    const { counts } = this.#around
    if (outcome !== 'done') counts[outcome]++
    else if (call.kind === 'read') counts.reads++
    else counts.acknowledged++
    call.outcome = outcome
    call.answeredAt = counts.events
    this.incarnation.checks.answered(call)
  }
}
