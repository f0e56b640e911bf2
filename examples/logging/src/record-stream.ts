import { Readable } from 'node:stream'
import type { FastifyInstance } from 'fastify'
import { HttpError } from './http-error.js'
import type { NodeParts } from './node-api.js'
import { type Filter, type LogRecord, matches, parseFilter } from './record.js'
import type { StreamStart } from './record-log.js'
import { byTimestamp, type RecordSearch } from './record-search.js'
import { CURRENT } from './response-format.js'

const STREAMS_MAX = 100
/** How many past records a stream replays when it has no start time. */
const REPLAYED_MAX = 10_000
/** A reconnected stream rewinds this far beyond the window, to include late records. Clients drop duplicates by id. */
const OVERLAP_MS = 10_000

/** The past records with which a stream begins. */
interface Replay {
  readonly start: StreamStart
  /** With a `limit`: the number of stored matches, and those of them that precede `start`. */
  readonly found?: { readonly count: number; readonly older: readonly LogRecord[] }
}

/** Serves the log as server-sent events. */
export function serveStream(app: FastifyInstance, { log, clock }: NodeParts): void {
  async function* eventsOf(
    filter: Filter,
    lastTime: number,
    stream: AbortController,
  ): AsyncGenerator<string, void, undefined> {
    // Send something immediately, so that the browser sees the connection as open.
    yield 'retry: 1000\n\n'
    const resumeAt = lastTime > 0 ? lastTime - log.windowMs - OVERLAP_MS : undefined
    const { start, found } = await replayOf(log.search, filter, { resumeAt, signal: stream.signal })
    let id = lastTime > 0 ? lastTime : 0
    const eventOf = (record: LogRecord, late: boolean): string => {
      // A stream that resumed from a future timestamp would skip records.
      if (record.timestamp <= clock.correctedNow()) id = record.timestamp
      return `id: ${id}\ndata: ${JSON.stringify({ ...CURRENT.record(record), late })}\n\n`
    }
    if (found !== undefined) yield `event: found\ndata: ${found.count}\n\n`
    for (const record of found?.older ?? []) yield eventOf(record, false)
    for await (const record of log.follow(start, stream))
      if (matches(filter, record)) yield eventOf(record, record.late)
  }

  let streamCount = 0
  app.get('/logs/stream', ({ query, headers }, reply) => {
    const filter = parseFilter(query)
    if (streamCount === STREAMS_MAX)
      throw new HttpError(
        503,
        'TOO_MANY_STREAMS',
        `This node has reached its limit of ${STREAMS_MAX} streams.`,
      )
    streamCount++
    const stream = new AbortController()
    reply.raw.once('close', () => {
      streamCount--
      stream.abort()
    })
    const events = eventsOf(filter, Number(headers['last-event-id'] ?? NaN), stream)
    return reply.type('text/event-stream').header('cache-control', 'no-store').send(Readable.from(events))
  })
}

async function replayOf(
  search: RecordSearch,
  filter: Filter,
  { resumeAt, signal }: { readonly resumeAt: number | undefined; readonly signal: AbortSignal },
): Promise<Replay> {
  if (filter.limit === undefined && resumeAt !== undefined) return { start: resumeAt }
  const { end } = await search.offsets()
  const recent = Math.max(end - REPLAYED_MAX, 0)
  if (filter.limit !== undefined) {
    const entries = await search.last(filter.limit, filter, signal)
    // Timestamp order is slower than a search, so only recent matches are replayed through it.
    const offset = Math.min(entries.find((entry) => entry.offset >= recent)?.offset ?? end, end)
    const older = byTimestamp(entries.filter((entry) => entry.offset < offset))
    return { start: { offset }, found: { count: entries.length, older } }
  }
  if (filter.from === undefined) return { start: { offset: recent } }
  let offset = end
  for await (const entry of search.backwards(filter, signal)) offset = Math.min(offset, entry.offset)
  return { start: { offset } }
}
