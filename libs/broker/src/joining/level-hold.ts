import { FEATURES, RUNNING_LEVELS, versionSupports } from '@sluice/metadata'
import type { BackgroundTask } from '../background-tasks.js'
import type { BrokerPeers } from '../broker-peers.js'
import type { MemberParts } from '../member-parts.js'
import type { MetadataReplica } from '../metadata/metadata-replica.js'
import type { MetadataSource } from '../metadata/metadata-source.js'
import type { PartitionReplica } from '../replica/partition-replica.js'

/** How long the metadata leader waits for absent brokers before it raises the level without them. */
const ABSENT_WAIT_MS = 10_000

interface LevelHoldParts extends Pick<MemberParts, 'featureLevel' | 'saveLevel' | 'clock' | 'logger'> {
  readonly source: Pick<MetadataSource, 'state' | 'onChange'>
  readonly metadata: Pick<MetadataReplica, 'serving' | 'state' | 'propose'>
  readonly peers: Pick<BrokerPeers, 'versions'>
  readonly replicas: () => Iterable<Pick<PartitionReplica, 'leadIfAllowed'>>
}

/**
 * Holds a broker whose data is below the feature levels that this build runs, until the metadata leader has raised the
 * cluster. A held broker votes, replicates, applies and flushes, but leads no partition and serves no client, so no other
 * code needs to know the behaviour of an earlier level.
 *
 * A new broker is held too until it has saved the level, and so is one that replays the metadata from before a raise.
 */
export class LevelHold {
  readonly #parts: LevelHoldParts
  /** True from the start of a hold until the replicas that won an election during it have got their leaders. */
  #wasHeld = true
  /** When this broker became the metadata leader of a held cluster, on the monotonic clock. */
  #leadingSince: number | undefined

  constructor(parts: LevelHoldParts) {
    this.#parts = parts
  }

  /** The highest feature level that both node.json and the metadata have reached. */
  get level(): number {
    const { featureLevel, source } = this.#parts
    return Math.min(featureLevel(), source.state.settings.featureLevel)
  }

  get isHeld(): boolean {
    return this.#wasHeld && this.level < RUNNING_LEVELS.min
  }

  /** What the broker is waiting for, or `undefined` if it is not held. */
  get reason(): string | undefined {
    if (!this.isHeld) return undefined
    const { featureLevel } = this.#parts.source.state.settings
    if (featureLevel >= RUNNING_LEVELS.min) return 'the feature level has not been saved to node.json yet'
    const raising = `the cluster is being raised from feature level ${featureLevel} to ${FEATURES.max}`
    const [older] = this.#olderPeers()
    if (older !== undefined)
      return `${raising}, but broker ${older.id} runs version ${older.version}: stop that broker, or upgrade it`
    const absent = this.#absentIds()
    return absent.length === 0 ? raising : `${raising}, and is waiting for brokers [${absent.join(', ')}]`
  }

  get task(): BackgroundTask {
    return {
      name: 'raise of an old feature level',
      everyMs: 1000,
      runsImmediately: true,
      isIdle: () => !this.#wasHeld,
      wakesOn: (wake) =>
        this.#parts.source.onChange(() => {
          this.#wasHeld ||= this.level < RUNNING_LEVELS.min
          if (this.#wasHeld) wake()
        }),
      run: () => (this.#wasHeld ? this.#advance() : undefined),
    }
  }

  async #advance(): Promise<void> {
    await this.#raiseIfDue()
    await this.#parts.saveLevel()
    if (this.isHeld) return
    this.#wasHeld = false
    for (const replica of this.#parts.replicas()) replica.leadIfAllowed()
  }

  async #raiseIfDue(): Promise<void> {
    const { metadata, clock, logger } = this.#parts
    const from = metadata.state.settings.featureLevel
    if (!metadata.serving || from >= RUNNING_LEVELS.min) {
      this.#leadingSince = undefined
      return
    }
    this.#leadingSince ??= clock.monotonic()
    // The raise cannot be undone, and a running broker of an older version may mean that the upgrade was a mistake.
    if (this.#olderPeers().length > 0) return
    const absent = this.#absentIds()
    if (absent.length > 0 && clock.monotonic() - this.#leadingSince < ABSENT_WAIT_MS) return
    const to = FEATURES.max
    await metadata.propose({ kind: 'raise-held-level', at: clock.now(), level: to, by: 'upgrade' })
    logger.warn({ from, to, absent }, 'raised the feature level of data from an earlier version')
  }

  #olderPeers(): readonly { readonly id: number; readonly version: string }[] {
    return [...this.#parts.peers.versions].flatMap(([id, version]) =>
      versionSupports(version, FEATURES.max) ? [] : [{ id, version }],
    )
  }

  /** Returns the brokers that have not registered with this version yet, except those that never return. */
  #absentIds(): readonly number[] {
    return this.#parts.source.state
      .brokers()
      .filter(({ state, features }) => state !== 'evicted' && (features?.max ?? 0) < FEATURES.max)
      .map(({ id }) => id)
  }
}
