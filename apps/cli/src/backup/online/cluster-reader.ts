import { type Sluice, SluiceError } from '@sluice/client'
import type { Omission, ResponseOf, StatePart } from '@sluice/contracts'
import { splitBatches } from '@sluice/domain'
import { randomId } from '@sluice/foundation'
import { downloadSnapshot, type MetadataSnapshot } from '@sluice/metadata'
import { BackupError } from '../manifest.js'
import { mergeOmissions } from './omissions.js'

/** A partition's start and end offsets at the time of a read. */
interface Offsets {
  readonly start: number
  readonly end: number
}

export interface Page extends Offsets {
  readonly term: number
  readonly compactedIndex: number
  /** None of the page's messages before this offset is open or aborted. */
  readonly committedTo?: number | undefined
  /** The partition has removed the aborted messages before this offset, and no longer records which they were. */
  readonly abortsRemovedTo?: number | undefined
  readonly batches: readonly Uint8Array[]
}

interface CapturedState extends Offsets, Pick<Page, 'abortsRemovedTo'> {
  /** The state no longer records which earlier messages were aborted. */
  readonly restorableFrom?: number
  /** Set if the state's job outcomes must be read too. */
  readonly outcomes?: AsyncIterable<Uint8Array>
  readonly hasTransactions?: boolean | undefined
  readonly bytes: Uint8Array
}

/** Each read sees everything that was acknowledged before it. */
export interface ClusterReader {
  hasAccessControl(): Promise<boolean>
  metadata(): Promise<MetadataSnapshot>
  /**
   * Returns the record batches from `offset`, or from the partition's start if that is later.
   * @throws PartitionDeletedError
   */
  batches(groupId: number, offset: number): Promise<Page>
  /** @throws PartitionDeletedError */
  state(groupId: number, part: StatePart): Promise<CapturedState>
  /**
   * Pauses the commits of Kafka transactions for at most `durationMs`.
   * @returns a function that resumes them and tells whether the pause lasted, or `undefined` if a coordinator is damaged
   */
  pauseCommits(durationMs: number): Promise<(() => Promise<boolean>) | undefined>
  /** Returns the damaged data that the reads of a partition have left out. Absent if the reader never does that. */
  omittedFrom?(groupId: number): readonly Omission[]
}

export class PartitionDeletedError extends Error {
  override readonly name = 'PartitionDeletedError'
}

/** Maximum number of snapshots of one partition's state that are begun. A leader change ends a snapshot. */
const SNAPSHOTS_MAX = 5
/** Maximum number of attempts of a POST request whose outcome is unknown, which the client does not retry. */
const POSTS_MAX = 5

export class HttpClusterReader implements ClusterReader {
  readonly #client: Pick<Sluice, 'request'>
  readonly #allowsIncomplete: boolean
  readonly #omitted = new Map<number, Omission[]>()

  constructor(client: Pick<Sluice, 'request'>, { allowsIncomplete = false } = {}) {
    this.#client = client
    this.#allowsIncomplete = allowsIncomplete
  }

  omittedFrom(groupId: number): readonly Omission[] {
    return mergeOmissions(this.#omitted.get(groupId) ?? [])
  }

  async hasAccessControl(): Promise<boolean> {
    return (await this.#metadataChunk('')).access_control
  }

  async metadata(): Promise<MetadataSnapshot> {
    const { state } = await downloadSnapshot(async (next) => {
      const query = next.snapshot === undefined ? '' : `?snapshot=${next.snapshot}&chunk=${next.chunk}`
      const { snapshot, last, data } = await this.#metadataChunk(query)
      return { head: { snapshot, isLast: last }, bytes: Buffer.from(data, 'base64') }
    })
    return state.toJSON()
  }

  async batches(groupId: number, offset: number): Promise<Page> {
    const response = (await this.#get(groupId, `batches?offset=${offset}`)) as ResponseOf<'getBackupBatches'>
    const { start, end, term, compacted_index: compactedIndex, data } = response
    const { batches, rest } = splitBatches(Buffer.from(data, 'base64'))
    if (rest.length > 0)
      throw new BackupError(`the cluster sent a truncated record batch of partition ${groupId}`)
    const { committed_to: committedTo, aborts_removed_to: abortsRemovedTo } = response
    return { start, end, term, compactedIndex, committedTo, abortsRemovedTo, batches }
  }

  async state(groupId: number, part: StatePart): Promise<CapturedState> {
    let chunks: Buffer[] = []
    let id = ''
    for (let begun = 0; begun < SNAPSHOTS_MAX;) {
      const more = id === '' ? '' : `&snapshot=${id}&position=${sizeOf(chunks)}`
      const response = await this.#stateChunk(groupId, `state?part=${part}${more}`)
      const { start, end, snapshot, size_bytes: sizeBytes, data } = response
      if (snapshot !== id) {
        chunks = []
        id = snapshot
        begun++
      }
      chunks.push(Buffer.from(data, 'base64'))
      if (sizeOf(chunks) === sizeBytes)
        return {
          start,
          end,
          restorableFrom: response.restorable_from,
          abortsRemovedTo: response.aborts_removed_to,
          hasTransactions: response.has_transactions,
          bytes: Buffer.concat(chunks),
          ...(response.has_outcomes === true && { outcomes: this.#outcomes(groupId, end) }),
        }
    }
    throw new BackupError(`the leader of partition ${groupId} keeps changing: run the backup again`)
  }

  async pauseCommits(durationMs: number): Promise<(() => Promise<boolean>) | undefined> {
    const id = randomId(8)
    const resume = (): Promise<string | undefined> => this.#commits('resume', { pause_id: id })
    const token = await this.#commits('pause', { pause_id: id, duration_ms: durationMs })
    if (token !== undefined) return async () => (await resume()) === token
    // The other coordinators may have paused.
    await resume()
    return undefined
  }

  /** Returns the response's token, or `undefined` if a coordinator is damaged. Both requests are idempotent. */
  async #commits(action: 'pause' | 'resume', body: object): Promise<string | undefined> {
    for (let attempt = 1; ; attempt++)
      try {
        const response = await this.#client.request('POST', `/backup/commits/${action}`, body)
        return (response as ResponseOf<'pauseCommits'>).token
      } catch (error) {
        // A damaged coordinator cannot pause, which the backup records.
        if (this.#allowsIncomplete && isDamaged(error)) return undefined
        const isUnknown = error instanceof SluiceError && error.outcome === 'unknown'
        if (!isUnknown || attempt === POSTS_MAX) throw error
      }
  }

  async #stateChunk(groupId: number, path: string): Promise<ResponseOf<'getBackupState'>> {
    return (await this.#get(groupId, `${path}&reads_outcomes=true`)) as ResponseOf<'getBackupState'>
  }

  async *#outcomes(groupId: number, end: number): AsyncIterable<Uint8Array> {
    for (
      let next: ResponseOf<'getBackupOutcomes'>['next'] = { consumer: 0, offset: 0 };
      next !== undefined;
    ) {
      const path: string = `outcomes?end=${end}&consumer=${next.consumer}&offset=${next.offset}`
      const response = (await this.#get(groupId, path)) as ResponseOf<'getBackupOutcomes'>
      yield Buffer.from(response.data, 'base64')
      next = response.next
    }
  }

  async #metadataChunk(query: string): Promise<ResponseOf<'getBackupMetadataChunk'>> {
    const response = await this.#client.request('GET', `/backup/metadata/chunks${query}`)
    return response as ResponseOf<'getBackupMetadataChunk'>
  }

  async #get(groupId: number, path: string): Promise<unknown> {
    try {
      const option = this.#allowsIncomplete ? '&allow_incomplete=true' : ''
      const response = await this.#client.request('GET', `/backup/partitions/${groupId}/${path}${option}`)
      const { omitted = [] } = response as Pick<ResponseOf<'getBackupBatches'>, 'omitted'>
      if (omitted.length > 0) this.#omitted.set(groupId, [...(this.#omitted.get(groupId) ?? []), ...omitted])
      return response
    } catch (cause) {
      if (cause instanceof SluiceError && ['TOPIC_NOT_FOUND', 'PARTITION_NOT_FOUND'].includes(cause.code))
        throw new PartitionDeletedError(`partition ${groupId} was deleted`, { cause })
      throw cause
    }
  }
}

function isDamaged(error: unknown): boolean {
  return error instanceof SluiceError && ['STATE_DAMAGED', 'MESSAGES_DAMAGED'].includes(error.code)
}

function sizeOf(chunks: readonly Buffer[]): number {
  return chunks.reduce((sum, { length }) => sum + length, 0)
}
