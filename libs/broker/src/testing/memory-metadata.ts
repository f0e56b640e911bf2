import { decodeJson, encodeJson, RPC } from '@sluice/contracts'
import {
  type MetadataCommand,
  type MetadataResult,
  MetadataState,
  parseMetadataCommand,
} from '@sluice/metadata'
import { SnapshotDownloads } from '../metadata/snapshot-downloads.js'

/** An in-memory stand-in for the replicated metadata, which commits every command immediately. */
export class MemoryMetadata {
  readonly state = new MetadataState()
  readonly log: (readonly [number, MetadataCommand])[] = []
  readonly #waiters = new Set<() => void>()
  readonly #downloads = new SnapshotDownloads(() => ({
    index: this.#index,
    term: 1,
    configuration: 'AA==',
    state: this.state.snapshot(),
  }))
  #index = 0
  /** Managers that request the metadata changes from before this log index receive a snapshot instead. */
  truncatedIndex = 0

  get version(): number {
    return this.#index
  }

  propose(command: MetadataCommand): { readonly version: number; readonly result: MetadataResult } {
    const { result } = this.state.apply(++this.#index, command)
    this.log.push([this.#index, command])
    this.#wake()
    return { version: this.#index, result }
  }

  /** Advances the metadata's log index without a command, as a new Raft leader's first entry does. */
  skip(): void {
    this.#index++
    this.#wake()
  }

  respondToPropose(payload: Uint8Array): Uint8Array {
    return encodeJson(this.propose(parseMetadataCommand(decodeJson(payload))))
  }

  respondToVersion(): Uint8Array {
    return encodeJson({ version: this.#index })
  }

  async respondToFollow(payload: Uint8Array): Promise<Uint8Array> {
    const { from, waitMs } = decodeJson(payload) as { from: number; waitMs: number }
    if (this.#index <= from) await this.#updates(waitMs)
    if (from < this.truncatedIndex) return encodeJson({ needsSnapshot: true, entries: [], version: from })
    return encodeJson({ entries: this.log.filter(([index]) => index > from), version: this.#index })
  }

  respondToChunk(payload: Uint8Array): Uint8Array {
    return RPC.META_CHUNK.response.encode(this.#downloads.read(RPC.META_CHUNK.request.decode(payload)))
  }

  /** Ends all long polls. */
  close(): void {
    this.#downloads.close()
    this.#wake()
  }

  #updates(waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer)
        this.#waiters.delete(wake)
        resolve()
      }
      const timer = setTimeout(wake, waitMs)
      this.#waiters.add(wake)
    })
  }

  #wake(): void {
    for (const wake of this.#waiters) wake()
  }
}
