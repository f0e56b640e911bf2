import type { Random } from '@sluice/foundation'
import {
  type NodeId,
  RaftDecodeError,
  type RaftGroup,
  type RaftGroupId,
  RaftHost,
  type TurnScheduler,
  VolatileStore,
} from '@sluice/raft'
import { CommandKind, decodeCommand, encodeCommand, type EntryId, entryId } from './log-command.js'
import { type Decision, LogMachine } from './log-machine.js'

/** With `refused` and `withdrawn`, no node ever logs the entry. */
export type PutOutcome = Decision | 'refused'

export interface LogNodeOptions {
  readonly nodeId: number
  readonly nodeCount: number
  readonly groupUuid: Uint8Array
  /** 8 random bytes, generated at every start, which keep entry ids unique across restarts. */
  readonly boot: Uint8Array
  readonly random: Random
  readonly scheduler: TurnScheduler
  readonly send: (peer: number, frame: Uint8Array) => void
  readonly onFatal: (error: Error) => void
}

export const TICK_MS = 20
const ELECTION_TICKS = 12
const HEARTBEAT_TICKS = 2
/** An undecided entry is resent to the leader at this interval. */
const RESEND_TICKS = 10
/** Clients time out after 5 seconds, so an undecided entry is withdrawn before that. */
const WITHDRAW_TICKS = 4000 / TICK_MS
/** How long a node tries to reach the commit index before it crashes or exits. */
const CATCH_UP_TICKS = 2000 / TICK_MS
const PENDING_MAX = 10_000
const LOG_BYTES_MAX = 1024 ** 3
const GROUP = 1 as RaftGroupId
/** The first byte of a frame that forwards a command to the leader. Raft's own frames start with a byte below 16. */
const SUBMIT = 0xa0

interface PendingPut {
  readonly id: EntryId
  readonly body: Uint8Array
  readonly done: (outcome: PutOutcome) => void
  ageTicks: number
  sentTicks: number
}

/**
 * One node of the replicated log, without sockets or timers: the caller supplies network frames through `receive` and
 * time through `tick`. Crashes are simulated: the node sends nothing, and ignores frames and ticks until it recovers.
 */
export class LogNode {
  readonly #options: LogNodeOptions
  readonly #host: RaftHost
  readonly #group: RaftGroup
  readonly #machine: LogMachine
  readonly #pending = new Map<EntryId, PendingPut>()
  /** The queue of crash, recover and exit requests. The first one is in progress. */
  readonly #controls: (() => void)[] = []
  #barrier: { done: () => void; ticksLeft: number; isAsked: boolean } | undefined
  #whenDecided: (() => void) | undefined
  #isClosing = false
  #isCrashed = false
  #lastNumber = 0

  constructor(options: LogNodeOptions) {
    this.#options = options
    this.#host = new RaftHost({
      nodeId: options.nodeId as NodeId,
      store: new VolatileStore((run) => options.scheduler.soon(run)),
      transport: { send: (peer, frame) => this.#send(peer, frame) },
      random: options.random,
      timings: {
        tickMs: TICK_MS,
        electionTicks: ELECTION_TICKS,
        heartbeatTicks: HEARTBEAT_TICKS,
        quiesceTicks: 0,
      },
      scheduler: options.scheduler,
      onFatal: options.onFatal,
    })
    this.#machine = new LogMachine({
      onDecided: (id, decision) => this.#decided(id, decision),
      onState: ({ leader }) => {
        if (leader !== 0) for (const put of this.#pending.values()) this.#submit(put)
      },
    })
    this.#group = this.#host.openGroup({
      id: GROUP,
      uuid: options.groupUuid,
      name: 'log',
      voters: Array.from({ length: options.nodeCount }, (_, i) => (i + 1) as NodeId),
      applied: 0,
      machine: this.#machine,
    })
  }

  get isCrashed(): boolean {
    return this.#isCrashed
  }

  get entries(): readonly Uint8Array[] {
    return this.#machine.entries
  }

  get status(): {
    readonly node: number
    readonly role: number
    readonly term: number
    readonly leader: number
    readonly commitIndex: number
    readonly logLength: number
    readonly crashed: boolean
  } {
    const { role, term, leader } = this.#group.state
    return {
      node: this.#options.nodeId,
      role,
      term,
      leader,
      commitIndex: this.#group.commit,
      logLength: this.#machine.entries.length,
      crashed: this.#isCrashed,
    }
  }

  /**
   * Submits an entry. `done` is called once the entry is certain to be in the log, or certain never to be.
   *
   * A node whose leader crashes cannot know whether a forwarded entry was committed. After four seconds, it therefore
   * proposes a command that withdraws the entry. Whichever of the two is committed first decides.
   * @returns a function to call if the client disconnects; it withdraws the entry unless it is already stored
   */
  put(body: Uint8Array, done: (outcome: PutOutcome) => void): () => void {
    const isFull = this.#pending.size >= PENDING_MAX || this.#machine.sizeBytes + body.length > LOG_BYTES_MAX
    if (this.#isCrashed || this.#isClosing || isFull) {
      done('refused')
      return () => undefined
    }
    this.#lastNumber++
    const { nodeId, boot } = this.#options
    const put = { id: entryId(nodeId, boot, this.#lastNumber), body, done, ageTicks: 0, sentTicks: 0 }
    this.#pending.set(put.id, put)
    this.#submit(put)
    return () => {
      if (!this.#pending.has(put.id)) return
      put.ageTicks = Math.max(put.ageTicks, WITHDRAW_TICKS)
      this.#submit(put)
    }
  }

  /**
   * Simulates a crash of this node. First waits until all earlier PUT requests have an outcome and, if there is a
   * leader, until this node has all committed entries. A node that never recovers must still have every entry that was
   * acknowledged before its crash.
   *
   * It applies the log for at most two seconds.
   */
  crash(done: () => void): void {
    this.#isClosing = true
    this.#control(() => {
      if (this.#isCrashed) {
        this.#controlDone(done)
        return
      }
      this.#afterDecided(() =>
        this.#catchUp(() => {
          this.#isCrashed = true
          this.#controlDone(done)
        }),
      )
    })
  }

  recover(done: () => void): void {
    this.#control(() => {
      this.#isCrashed = false
      this.#controlDone(done)
    })
  }

  /**
   * Prepares this node to exit: stops accepting entries, and calls `done` once it has caught up with the Raft log as
   * far as it can. During a simulated crash, it does not try to catch up.
   */
  finish(done: () => void): void {
    this.#control(() => {
      this.#isClosing = true
      const finished = (): void => {
        this.#controls.shift()
        done()
      }
      if (this.#isCrashed) finished()
      else this.#afterDecided(() => this.#catchUp(finished))
    })
  }

  /** Drops malformed frames. */
  receive(from: number, frame: Uint8Array): void {
    if (this.#isCrashed) return
    if (frame[0] === SUBMIT) {
      const command = frame.subarray(1)
      if (decodeCommand(command) !== undefined) this.#group.propose([command])
      return
    }
    try {
      this.#host.receive(from as NodeId, frame)
    } catch (error) {
      if (!(error instanceof RaftDecodeError)) throw error
    }
  }

  peerDown(peer: number): void {
    if (!this.#isCrashed) this.#host.peerDown(peer as NodeId)
  }

  tick(): void {
    if (this.#isCrashed) return
    this.#host.tick()
    for (const put of this.#pending.values()) {
      put.ageTicks++
      if (put.ageTicks - put.sentTicks >= RESEND_TICKS) this.#submit(put)
    }
    this.#tickBarrier()
  }

  close(): void {
    this.#host.stop()
  }

  #send(peer: number, frame: Uint8Array): boolean {
    if (this.#isCrashed) return false
    this.#options.send(peer, frame)
    return true
  }

  /** Sends the entry to the leader, or its withdrawal once it has timed out. Both are idempotent. */
  #submit(put: PendingPut): void {
    put.sentTicks = put.ageTicks
    const isLate = put.ageTicks >= WITHDRAW_TICKS
    const command = isLate
      ? encodeCommand(CommandKind.WITHDRAW, put.id)
      : encodeCommand(CommandKind.STORE, put.id, put.body)
    const { leader } = this.#group.state
    if (this.#group.isLeader) {
      this.#group.propose([command])
    } else if (leader !== 0) {
      const frame = new Uint8Array(1 + command.length)
      frame[0] = SUBMIT
      frame.set(command, 1)
      this.#send(leader, frame)
    }
  }

  #decided(id: EntryId, decision: Decision): void {
    const put = this.#pending.get(id)
    if (put === undefined) return
    this.#pending.delete(id)
    put.done(decision)
    if (this.#pending.size > 0) return
    const next = this.#whenDecided
    this.#whenDecided = undefined
    next?.()
  }

  #afterDecided(run: () => void): void {
    if (this.#pending.size === 0) run()
    else this.#whenDecided = run
  }

  #catchUp(done: () => void): void {
    this.#barrier = { done, ticksLeft: CATCH_UP_TICKS, isAsked: false }
    this.#askBarrier()
  }

  #tickBarrier(): void {
    const barrier = this.#barrier
    if (barrier === undefined) return
    if (--barrier.ticksLeft <= 0) this.#endBarrier(barrier)
    else if (!barrier.isAsked) this.#askBarrier()
  }

  #askBarrier(): void {
    const barrier = this.#barrier
    if (barrier === undefined) return
    barrier.isAsked = true
    this.#group.readIndex(({ kind }) => {
      if (kind === 'ready') this.#endBarrier(barrier)
      else barrier.isAsked = false
    })
  }

  #endBarrier(barrier: { readonly done: () => void }): void {
    if (this.#barrier !== barrier) return
    this.#barrier = undefined
    barrier.done()
  }

  #control(run: () => void): void {
    this.#controls.push(run)
    if (this.#controls.length === 1) run()
  }

  #controlDone(done: () => void): void {
    this.#controls.shift()
    this.#isClosing = this.#isCrashed || this.#controls.length > 0
    done()
    this.#controls[0]?.()
  }
}
