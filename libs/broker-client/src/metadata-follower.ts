import { callRpc, type ResponseTime, RPC, type Rpc, toBrokerError } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import {
  type Clock,
  delay,
  messageOf,
  type Random,
  SharedRun,
  toError,
  toFullSecond,
  TurnoverList,
} from '@sluice/foundation'
import {
  changesBrokers,
  downloadSnapshot,
  firstVersionOf,
  type MetadataChanges,
  type MetadataCommand,
  MetadataState,
  parseMetadataCommand,
  RUNNING_LEVELS,
} from '@sluice/metadata'
import { RpcError } from '@sluice/rpc'
import type { Logger } from 'pino'
import { retryDelayMs } from './retry-delay.js'
import { addressIn, addressText, type BrokerAddress } from './broker-address.js'
import type { BrokerLinks } from './broker-links.js'
import { GroupLeader, type LeaderOptions } from './group-leader.js'
import { checkLevel } from './level-check.js'
import { RetryBudget } from './retry-budget.js'
import { VersionWaiters } from './version-waiters.js'

/** How long a broker holds a long poll. */
const FOLLOW_WAIT_MS = 2000
/** The shorter poll while a caller waits for a version, whose log entry may contain no update that would end the poll. */
const FOLLOW_HASTE_MS = 20
const FOLLOW_TIMEOUT_MS = FOLLOW_WAIT_MS + 1500
const REFRESH_TIMEOUT_MS = 5000
const CHUNK_TIMEOUT_MS = 10_000
/**
 * How long a broker batches updates, which bounds the rate of responses. There is no batching while a caller waits for
 * a version, and one that starts waiting during a poll is delayed by at most this long.
 */
const FOLLOW_GATHER_MS = 10
/** Another broker is polled once the current one has lagged the leader for this long. */
const LAG_MS = 300

/** Receives changes in order, or `undefined` after a snapshot, when anything may have changed. */
export type MetadataListener = (changes: readonly MetadataChanges[] | undefined) => void

/** Receives the current cluster time, and the largest possible error of that measurement. */
export type TimeListener = (
  timeMs: number,
  errorMs: number,
  reported: Pick<ResponseTime, 'jumpMs' | 'jumps'>,
) => void

/**
 * A local copy of the cluster metadata, kept current by long polling one broker at a time. Reads are local and may be
 * slightly stale, but never older than this process. `refresh` brings the copy up to date.
 */
export class MetadataFollower {
  readonly #seeds: readonly BrokerAddress[]
  readonly #links: BrokerLinks
  readonly #clock: Clock
  readonly #onTime: TimeListener | undefined
  readonly #needsRunningLevel: boolean
  readonly #random: Random
  readonly #logger: Logger
  readonly #leader: GroupLeader
  readonly #closing = new AbortController()
  readonly #waiters = new VersionWaiters()
  readonly #listeners = new TurnoverList<MetadataListener>()
  readonly #refresh = new SharedRun(() => this.#refreshNow())
  #state = new MetadataState()
  // The log index up to which the state is complete. The entry at this index may not be a command.
  #version = 0
  /**
   * The empty metadata that readers see until the local copy has reached a version that the metadata leader confirmed.
   * The first responses can be much older, for example from a broker that is still replaying its log after a restart.
   */
  #placeholder: MetadataState | undefined = new MetadataState()
  /** The addresses in the metadata, and the seeds, which may be more recent. */
  #members: readonly BrokerAddress[]
  /** The index in `#members` of the polled broker. */
  #source = 0
  /** Set while the log has a command that this version does not support, so that the copy cannot advance. */
  #unsupported: BrokerError | undefined
  #levelProblem: string | undefined
  #polling = new AbortController()
  #following: Promise<void> | undefined
  #catchingUp: Promise<void> | undefined

  constructor(parts: {
    readonly seeds: readonly BrokerAddress[]
    readonly links: BrokerLinks
    readonly clock: Clock
    readonly onTime?: TimeListener | undefined
    /** Keeps the metadata from its readers while the cluster is below `RUNNING_LEVELS`, as that of an older version can be. */
    readonly needsRunningLevel?: boolean
    readonly random: Random
    readonly logger: Logger
  }) {
    this.#seeds = parts.seeds
    this.#links = parts.links
    this.#clock = parts.clock
    this.#onTime = parts.onTime
    this.#needsRunningLevel = parts.needsRunningLevel === true
    this.#random = parts.random
    this.#logger = parts.logger
    this.#members = parts.seeds
    this.#leader = new GroupLeader(
      {
        name: 'the metadata',
        members: () => this.#membersFrom(this.#source),
        // The metadata does not list its voters. They are chosen among the brokers that are not marked as dead.
        voters: () =>
          this.#state.brokers().filter(({ id }) => this.#state.healthCheck('broker', id)?.status !== 'dead'),
        addressOf: (brokerId) => addressIn(this.#state, brokerId),
      },
      // Requests for partitions must not use up the budget for the metadata, on which many of them depend.
      { ...parts, retries: new RetryBudget(parts.random) },
    )
  }

  /** Do not keep it across an `await`, because a snapshot replaces the object. */
  get state(): MetadataState {
    return this.#placeholder ?? this.#state
  }

  get version(): number {
    return this.#placeholder === undefined ? this.#version : 0
  }

  /** True once the copy has every change that was committed before this process started, unless it cannot advance. */
  get ready(): boolean {
    return this.state.clusterId !== '' && this.#unsupported === undefined
  }

  /** Why this process cannot serve the cluster at its feature level, if it cannot. */
  get levelProblem(): string | undefined {
    return this.#placeholder && this.#levelProblem
  }

  start(): void {
    this.#following ??= this.#follow()
  }

  /** Returns a function that removes the listener. */
  onChange(listener: MetadataListener): () => void {
    return this.#listeners.add(listener)
  }

  addressOf(brokerId: number): BrokerAddress | undefined {
    return addressIn(this.state, brokerId)
  }

  /**
   * @param version a version that the metadata leader returned to this process
   * @throws BrokerError TIMEOUT, SHUTTING_DOWN, NOT_READY
   */
  async awaitVersion(version: number, timeoutMs: number): Promise<void> {
    if (this.#version < version) await this.#reach(version, timeoutMs)
    if (this.#placeholder === undefined) return
    if (this.#needsRunningLevel) this.#checkRunningLevel()
    this.#placeholder = undefined
    for (const listener of this.#listeners) listener(undefined)
  }

  /**
   * Catches up with everything that was committed before this call. Concurrent calls share one request.
   * @throws BrokerError NO_QUORUM, TIMEOUT
   */
  refresh(): Promise<void> {
    return this.#refresh.ask()
  }

  /**
   * Resolves once the local copy has applied the command. With `retriable`, it is proposed again if a response is lost.
   * @throws BrokerError the leader's rejection. After TIMEOUT or CONNECTION_LOST the command may have been committed.
   */
  async propose(
    command: MetadataCommand,
    options: { readonly timeoutMs: number; readonly retriable?: boolean },
  ): Promise<Record<string, unknown>> {
    const deadline = this.#clock.monotonic() + options.timeoutMs
    // The placeholder has the highest level.
    if (this.#placeholder !== undefined) await this.refresh()
    const rejection = await checkLevel(this, command)
    if (rejection !== undefined) throw toBrokerError(rejection['error'])
    const { version, result } = await this.callLeader(RPC.META_PROPOSE, command, options)
    if (result['error'] !== undefined) throw toBrokerError(result['error'])
    await this.awaitVersion(version, Math.max(deadline - this.#clock.monotonic(), 1000))
    return result
  }

  callLeader<Request, Response>(
    rpc: Rpc<Request, Response>,
    request: NoInfer<Request>,
    { timeoutMs, retriable }: Pick<LeaderOptions, 'timeoutMs' | 'retriable'>,
  ): Promise<Response> {
    return this.#leader.call(rpc, request, { timeoutMs, retriable, signal: this.#closing.signal })
  }

  /** @throws BrokerError BROKER_NOT_FOUND, BROKER_UNREACHABLE, or the error that the broker returned */
  async callBroker<Request, Response>(
    brokerId: number,
    rpc: Rpc<Request, Response>,
    request: NoInfer<Request>,
    timeoutMs: number,
  ): Promise<Response> {
    return rpc.response.decode(await this.#send(brokerId, rpc.method, rpc.request.encode(request), timeoutMs))
  }

  async #send(brokerId: number, method: number, payload: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const address = this.addressOf(brokerId)
    if (address === undefined)
      throw new BrokerError('BROKER_NOT_FOUND', `broker ${brokerId} does not exist`, { field: 'broker_id' })
    try {
      return await this.#links
        .to(address)
        .request(method, payload, { timeoutMs, signal: this.#closing.signal })
    } catch (error) {
      if (error instanceof RpcError && error.code === 'REMOTE') throw toBrokerError(error.remote)
      throw new BrokerError(
        'BROKER_UNREACHABLE',
        `broker ${brokerId} does not respond: ${messageOf(error)}`,
        {
          component: 'broker',
          cause: error,
        },
      )
    }
  }

  async close(): Promise<void> {
    this.#closing.abort(new BrokerError('SHUTTING_DOWN', 'this process is stopping'))
    this.#polling.abort()
    await this.#following
    await this.#catchingUp
  }

  /** Older brokers below the running levels would ignore fields of this version's requests, and report a success. */
  #checkRunningLevel(): void {
    const { featureLevel } = this.#state.settings
    const { min } = RUNNING_LEVELS
    if (featureLevel >= min) return
    const problem = `the cluster is at feature level ${featureLevel}, but this manager needs level ${min}: raise the level with version ${firstVersionOf(min)} first, or stop every process and then start this version`
    if (problem !== this.#levelProblem) this.#logger.error({ problem }, 'the feature level is too low')
    this.#levelProblem = problem
    throw new BrokerError('NOT_READY', problem, { outcome: 'no' })
  }

  async #reach(version: number, timeoutMs: number): Promise<void> {
    let leftMs = timeoutMs
    for (let before = -1; before < this.#version && leftMs > 0; leftMs -= LAG_MS) {
      before = this.#version
      if (await this.#waiters.wait(version, Math.min(LAG_MS, leftMs), this.#closing.signal)) return
      // The leader has this version and the source makes no progress, so it may be cut off. Switch to another one.
      if (before === this.#version) this.#polling.abort()
    }
    if (leftMs > 0 && (await this.#waiters.wait(version, leftMs, this.#closing.signal))) return
    this.#closing.signal.throwIfAborted()
    throw new BrokerError('TIMEOUT', 'timed out waiting for a metadata update from the brokers', {
      outcome: 'unknown',
    })
  }

  /** Refreshes the local copy until it has caught up with the metadata leader for the first time. */
  async #catchUp(): Promise<void> {
    for (let failures = 1; this.#placeholder !== undefined && !this.#isClosed(); failures++) {
      try {
        await this.refresh()
      } catch (error) {
        this.#logger.debug({ err: error }, 'could not catch up with the metadata leader')
        await delay(retryDelayMs(failures, this.#random), this.#closing.signal).catch(() => undefined)
      }
    }
  }

  async #refreshNow(): Promise<void> {
    const sentAt = this.#clock.monotonic()
    const { version, time } = await this.callLeader(RPC.META_VERSION, undefined, {
      timeoutMs: REFRESH_TIMEOUT_MS,
    })
    this.#noteTime(time, sentAt)
    await this.awaitVersion(version, REFRESH_TIMEOUT_MS)
  }

  #noteTime(time: ResponseTime | undefined, sentAt: number): void {
    if (time === undefined) return
    const oneWayMs = Math.max(this.#clock.monotonic() - sentAt - time.heldMs, 0) / 2
    this.#onTime?.(time.now + oneWayMs, oneWayMs, time)
  }

  async #follow(): Promise<void> {
    let failures = 0
    while (!this.#isClosed()) {
      this.#polling = new AbortController()
      const source = this.#members[this.#source % this.#members.length]!
      try {
        await this.#askForUpdates(source)
        failures = 0
        this.#unsupported = undefined
        // Starts after the first response, which has the addresses that are needed to find the metadata leader.
        this.#catchingUp ??= this.#catchUp()
      } catch (error) {
        this.#source++
        if (this.#isClosed()) return
        // The poll was aborted deliberately, to switch to a source that is more up to date.
        if (this.#polling.signal.aborted) continue
        failures++
        if (error instanceof BrokerError && error.code === 'UNSUPPORTED_VERSION') this.#markUnsupported(error)
        this.#logger.debug(
          { broker: addressText(source), err: error },
          'could not fetch metadata from a broker',
        )
        await delay(retryDelayMs(failures, this.#random), this.#closing.signal).catch(() => undefined)
      }
    }
  }

  #markUnsupported(error: BrokerError): void {
    if (this.#unsupported === undefined)
      this.#logger.error({ err: error }, 'this version is older than the cluster: upgrade this process')
    this.#unsupported = error
  }

  async #askForUpdates(source: BrokerAddress): Promise<void> {
    const { waiting } = this.#waiters
    const question = {
      from: this.#version,
      waitMs: waiting ? FOLLOW_HASTE_MS : toFullSecond(FOLLOW_WAIT_MS),
      gatherMs: waiting ? 0 : FOLLOW_GATHER_MS,
      readsChunks: true,
    }
    const sentAt = this.#clock.monotonic()
    const response = await callRpc(this.#links.to(source), RPC.META_FOLLOW, question, {
      timeoutMs: FOLLOW_TIMEOUT_MS,
      signal: this.#polling.signal,
    })
    this.#noteTime(response.time, sentAt)
    const entries = response.entries.map(
      ([index, command]) => [index, parseMetadataCommand(command)] as const,
    )
    const { snapshot, version } =
      response.needsSnapshot === true
        ? await this.#download(source)
        : { snapshot: undefined, version: response.version }
    const before = this.#state.version
    const replaced = snapshot !== undefined && snapshot.version > before
    if (replaced) this.#state = snapshot
    const changes: MetadataChanges[] = []
    for (const [index, command] of entries)
      if (index > this.#state.version) changes.push(this.#state.apply(index, command).changes)
    this.#version = Math.max(this.#version, this.#state.version, version)
    if (this.#state.version > before || replaced) this.#changed(replaced ? undefined : changes)
    if (response.isLagging === true) this.#source++
    this.#waiters.advanced(this.#version)
  }

  /** A caller that waits for a version does not interrupt the download, which would then never finish. */
  async #download(
    source: BrokerAddress,
  ): Promise<{ readonly snapshot: MetadataState; readonly version: number }> {
    const { head, state } = await downloadSnapshot(async (next) => {
      const call = { ...next, indexMin: this.#version }
      const limits = { timeoutMs: CHUNK_TIMEOUT_MS, signal: this.#closing.signal }
      return callRpc(this.#links.to(source), RPC.META_CHUNK, call, limits)
    })
    return { snapshot: state, version: head.index }
  }

  #changed(changes: readonly MetadataChanges[] | undefined): void {
    if (changes?.some(changesBrokers) ?? true)
      this.#learnMembers(changes?.some(({ removedBrokers }) => removedBrokers.length > 0) ?? false)
    if (this.#placeholder === undefined) for (const listener of this.#listeners) listener(changes)
  }

  /**
   * Keeps polling the same broker, which is known to respond, whereas other addresses may be stale. After a removal,
   * polling restarts at the first broker, because a removed one receives no more updates.
   */
  #learnMembers(isRemoval: boolean): void {
    const source = this.#members[this.#source % this.#members.length]!
    const members = new Map<string, BrokerAddress>()
    for (const { id, host, port } of this.#state.brokers())
      members.set(addressText({ host, port }), { id, host, port })
    for (const seed of this.#seeds) if (!members.has(addressText(seed))) members.set(addressText(seed), seed)
    this.#members = [...members.values()]
    this.#source = isRemoval ? 0 : Math.max(0, [...members.keys()].indexOf(addressText(source)))
    void this.#links.keepOnly(this.#members).catch((error: unknown) => {
      this.#logger.warn({ err: toError(error) }, 'could not close a connection to a broker')
    })
  }

  #membersFrom(first: number): readonly BrokerAddress[] {
    const at = first % this.#members.length
    return [...this.#members.slice(at), ...this.#members.slice(0, at)]
  }

  #isClosed(): boolean {
    return this.#closing.signal.aborted
  }
}
