import type { PartitionClient } from '@sluice/broker-client'
import type { BrowsePlace, BrowseRequest, ResponseOf } from '@sluice/contracts'
import { BrokerError, type StoredRecord, type TopicName } from '@sluice/domain'
import type { Clock, Task } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { recordsOf, sizeOfRecord } from '../consume/fetched-records.js'
import type { ConsumerDirectory } from '../consumer-directory.js'
import type { Reservation, ResponseBudget } from '../responses/response-budget.js'
import { BrowsePage, type Found, type Page, RESPONSE_BYTES } from './browse-page.js'

interface BrowserParts {
  readonly directory: ConsumerDirectory
  readonly partitions: Pick<PartitionClient, 'read' | 'offsets' | 'position' | 'timeOffset' | 'likelyLeader'>
  readonly responses: ResponseBudget
  readonly clock: Clock
  readonly timeoutMs: number
  readonly signal?: AbortSignal
}

interface Search extends BrowseRequest {
  readonly task: Task
  readonly deadline: number
  readonly reservation: Reservation
  /** For each partition. */
  readonly bytesMax: number
  /** The last read of each lane. The reads of one lane run one at a time. */
  readonly lanes: Promise<unknown>[]
}

type PartitionPlace = ResponseOf<'listPartitions'>['partitions'][number]

/** A search stops after this time, and reports the offsets that it scanned. */
const SEARCH_MS = 5000
/** A read returns at least one whole batch, so this bounds the memory of a request. */
const READS_AT_ONCE = 4
const SEARCHED_AT_ONCE = 1000
const SEARCHED_BYTES_AT_ONCE = 1024 * 1024
/** The smallest read of a partition for a response that has shrunk. */
const SHRUNK_BYTES_MIN = 64 * 1024

/** Reads a topic's messages for inspection, without a consumer and without moving any cursor. */
export class TopicBrowser {
  readonly #parts: BrowserParts

  constructor(parts: BrowserParts) {
    this.#parts = parts
  }

  /** Returns a browser whose reads end when the signal aborts. */
  until(signal: AbortSignal): TopicBrowser {
    return new TopicBrowser({ ...this.#parts, signal })
  }

  /** @throws BrokerError TOPIC_NOT_FOUND */
  async places(topic: TopicName, task: Task): Promise<readonly PartitionPlace[]> {
    const partitions = await this.#all(topic)
    if (task.isDue(partitions.length)) await task.yield()
    return Promise.all(partitions.map((partition) => this.#placeOf(partition)))
  }

  /**
   * Reads one page.
   * @throws BrokerError TOPIC_NOT_FOUND, PARTITION_NOT_FOUND; OFFSET_OUT_OF_RANGE for an offset past the end; OVERLOADED
   */
  async browse(request: BrowseRequest, task: Task): Promise<Page> {
    const { responses } = this.#parts
    const { topic, places, messagesMax } = request
    const partitions = places === undefined ? await this.#all(topic) : await this.#named(topic, places.keys())
    if (task.isDue(partitions.length)) await task.yield()
    const reservation = await responses.reserve({
      topic: `browse\n${topic}`,
      messagesMax,
      bytesMax: RESPONSE_BYTES,
      isBrowse: true,
    })
    let messageCount = 0
    try {
      const found = await this.#readPage(request, partitions, reservation, task)
      messageCount = found.count
      return found
    } finally {
      responses.release(reservation, messageCount)
    }
  }

  async #readPage(
    request: BrowseRequest,
    partitions: readonly PartitionInfo[],
    reservation: Reservation,
    task: Task,
  ): Promise<Page> {
    const { place, places, messagesMax } = request
    const search = {
      ...request,
      task,
      reservation,
      deadline: this.#parts.clock.monotonic() + SEARCH_MS,
      bytesMax: Math.ceil(reservation.bytesMax / partitions.length),
      lanes: Array.from({ length: READS_AT_ONCE }, (): Promise<unknown> => Promise.resolve()),
    }
    const page = new BrowsePage(
      { messagesMax, bytesMax: reservation.bytesMax },
      place.kind === 'offset' || place.kind === 'time',
    )
    await Promise.all(
      partitions.map(async (partition, index) => {
        const found = await this.#search(partition, {
          ...search,
          place: places?.get(partition.number) ?? place,
        })
        if (task.isDue(found.records.length)) await task.yield()
        page.add(index, found)
      }),
    )
    return task.run(page.finish())
  }

  async #all(topic: TopicName): Promise<readonly PartitionInfo[]> {
    const { directory } = this.#parts
    await directory.topic(topic)
    return directory.freshPartitions(topic)
  }

  async #named(topic: TopicName, numbers: Iterable<number>): Promise<readonly PartitionInfo[]> {
    const { directory } = this.#parts
    await directory.topic(topic)
    const partitions: PartitionInfo[] = []
    for (const number of numbers) partitions.push(await directory.partition(topic, number))
    return partitions
  }

  async #placeOf({ groupId, name, replicas }: PartitionInfo): Promise<PartitionPlace> {
    const { partitions } = this.#parts
    const place = { partition: name, replicas, leader: null, start: null, end: null }
    try {
      const { logStart: start, end } = await partitions.offsets(groupId, 0, this.#parts)
      return { ...place, leader: partitions.likelyLeader(groupId) ?? null, start, end }
    } catch (error) {
      // An unavailable partition is still listed, because operators inspect a topic most when something is wrong with
      // it.
      if (!(error instanceof BrokerError)) throw error
      return error.code === 'STATE_DAMAGED' ? { ...place, damage: error.message } : place
    }
  }

  async #search(partition: PartitionInfo, search: Search): Promise<Found> {
    const { place, key, contains, messagesMax, deadline, reservation, bytesMax, lanes, task } = search
    const { groupId, name } = partition
    const { logStart: start, end } = await this.#parts.partitions.offsets(groupId, 0, this.#parts)
    const at = Math.max(await this.#positionOf(groupId, place, end), start)
    // An offset between the last stable offset and the end is valid, but cannot be read yet.
    const limit = at > end ? (await this.#parts.partitions.position(groupId, 0, this.#parts)).end : end
    if (at > limit)
      throw new BrokerError(
        'OFFSET_OUT_OF_RANGE',
        `offset ${at} is out of range: ${name} ends at offset ${limit}`,
        {
          field: place.kind === 'before' ? 'before' : 'offset',
        },
      )
    const isForward = place.kind === 'offset' || place.kind === 'time'
    const isSearch = key !== undefined || contains !== undefined
    let stepMessages = isSearch ? SEARCHED_AT_ONCE : messagesMax
    // A search keeps only its matches, and a backward read is repeated until its range fits.
    const shrinks = !isSearch && isForward && reservation.bytesMax < RESPONSE_BYTES
    const origin = isForward ? at : Math.min(at, end)
    let [from, to, sizeBytes] = [origin, origin, 0]
    let records: readonly StoredRecord[] = []
    while (isForward ? to < end : from > start) {
      const [first, last] = isForward
        ? [to, Math.min(to + stepMessages, end)]
        : [Math.max(from - stepMessages, start), from]
      const leftBytes = shrinks ? Math.max(bytesMax - sizeBytes, SHRUNK_BYTES_MIN) : Infinity
      const stepBytes = Math.min(leftBytes, SEARCHED_BYTES_AT_ONCE)
      const reading = lanes.shift()!.then(async () => {
        const all = await this.#read(groupId, [first, last], { isForward, bytesMax: stepBytes }, task)
        return { ...all, records: await task.run(matchesOf(all.records, search)) }
      })
      lanes.push(reading)
      const read = await reading
      if (isForward) to = read.to
      else from = read.from
      const some = read.records
      // Small steps would take too long to cross a gap.
      if (some.length === 0) stepMessages = Math.max(stepMessages, SEARCHED_AT_ONCE)
      records = isForward ? [...records, ...some] : [...some, ...records]
      const length = some.reduce((sum, record) => sum + sizeOfRecord(record), 0)
      // The page drops whatever exceeds its size.
      if (reservation.filledBytes < RESPONSE_BYTES) reservation.fill([{ length }])
      sizeBytes += length
      if (records.length >= messagesMax || sizeBytes >= bytesMax) break
      if (this.#parts.clock.monotonic() >= deadline) break
    }
    const cut = isForward ? records.slice(0, messagesMax) : records.slice(-messagesMax)
    if (cut.length < records.length) {
      if (isForward) to = cut.at(-1)!.offset + 1
      else from = cut[0]!.offset
    }
    return { partition: name, start, from, to, end, records: cut }
  }

  /**
   * Reads as much of [first, last) as fits into one broker response. Unless `isForward`, that part ends at `last`: the
   * older half of the range is dropped until the rest fits.
   */
  async #read(
    raftGroupId: PartitionInfo['groupId'],
    [first, last]: readonly [number, number],
    { isForward, bytesMax }: { readonly isForward: boolean; readonly bytesMax: number },
    task: Task,
  ): Promise<{ readonly from: number; readonly to: number; readonly records: readonly StoredRecord[] }> {
    for (let from = first; ; from = Math.ceil((from + last) / 2)) {
      const response = await this.#parts.partitions.read(
        raftGroupId,
        { offset: from, messagesMax: last - from, bytesMax },
        this.#parts,
      )
      if (!isForward && response.to < last && from < last - 1) continue
      if (task.isDue(last - from)) await task.yield()
      // The broker counts messages, so after a gap its response extends past `last`.
      const records = recordsOf(response).filter(({ offset }) => isForward || offset < last)
      return { from, to: Math.max(response.to, from + 1), records }
    }
  }

  #positionOf(
    raftGroupId: PartitionInfo['groupId'],
    place: BrowsePlace,
    end: number,
  ): number | Promise<number> {
    switch (place.kind) {
      case 'newest':
        return end
      case 'time':
        return this.#parts.partitions.timeOffset(raftGroupId, place.ms, this.#parts)
      case 'offset':
      case 'before':
        return place.offset
    }
  }
}

function* matchesOf(
  records: readonly StoredRecord[],
  request: BrowseRequest,
): Generator<number, readonly StoredRecord[]> {
  const matches: StoredRecord[] = []
  for (const record of records) {
    yield sizeOfRecord(record) / 1024
    if (yield* isMatch(record, request)) matches.push(detached(record))
  }
  return matches
}

function* isMatch(record: StoredRecord, { key, contains }: BrowseRequest): Generator<number, boolean> {
  if (key !== undefined && (record.key === null || Buffer.compare(record.key, key) !== 0)) return false
  return contains === undefined || (yield* contains.matches(record.value))
}

/** Copies a record's bytes, so that it does not keep its whole batch in memory. */
function detached({ key, value, headers, ...rest }: StoredRecord): StoredRecord {
  const copy = (bytes: Uint8Array | null): Uint8Array | null => bytes && Buffer.from(bytes)
  return {
    ...rest,
    key: copy(key),
    value: copy(value),
    headers: headers.map((header) => ({ ...header, value: copy(header.value) })),
  }
}
