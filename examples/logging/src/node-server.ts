import { readFile } from 'node:fs/promises'
import type { IncomingHttpHeaders } from 'node:http'
import { Readable } from 'node:stream'
import { SluiceError } from '@sluice/client'
import fastify, { type FastifyInstance } from 'fastify'
import { z } from 'zod'
import type { NodeClock } from './node-clock.js'
import { allStatuses, ownStatus } from './node-status.js'
import { type Filter, type LogRecord, parseFilter, parseRecords, type SentRecord } from './record.js'
import { type RecordLog, TooManyRecordsError } from './record-log.js'

export interface NodeParts {
  readonly id: number
  readonly log: RecordLog
  readonly clock: NodeClock
  /** The addresses of all nodes, in order of id. */
  readonly urls: readonly string[]
}

const BODY_BYTES_MAX = 8 * 1024 * 1024
const STREAMS_MAX = 100
/** A reconnected stream rewinds this far, to include late records. Clients drop the duplicates by id. */
const OVERLAP_MS = 10_000

/** An HTTP error. Fastify builds the error response from its fields. */
class CallError extends Error {
  readonly statusCode: number
  readonly code: string

  constructor(statusCode: number, code: string, message: string) {
    super(message)
    this.statusCode = statusCode
    this.code = code
  }
}

/** Builds a node's HTTP server, which serves the API and the page. */
export async function buildServer(parts: NodeParts): Promise<FastifyInstance> {
  const { id, log, clock, urls } = parts
  const app = fastify({
    bodyLimit: BODY_BYTES_MAX,
    forceCloseConnections: true,
    routerOptions: { ignoreTrailingSlash: true },
  })
  app.setErrorHandler((error, _request, reply) => reply.send(callError(error)))
  const { hostname } = new URL(urls[id - 1]!)
  app.addHook('onRequest', (request, _reply, done) => {
    const isPage = request.routeOptions.url === '/'
    done(hostError(request.hostname, hostname) ?? (isPage ? undefined : originError(request.headers)))
  })

  app.post('/logs', async ({ body }) => {
    const records = parseRecords(body).map((sent) => dated(sent, id, clock))
    const stored = await Promise.all(records.map((record) => store(record, log)))
    return Array.isArray(body) ? stored : stored[0]
  })
  app.get('/logs', ({ query }) => log.list(parseFilter(query)))
  let streamCount = 0
  app.get('/logs/stream', ({ query, headers }, reply) => {
    const filter = parseFilter(query)
    if (streamCount === STREAMS_MAX)
      throw new CallError(
        503,
        'TOO_MANY_STREAMS',
        `This node has reached its limit of ${STREAMS_MAX} streams.`,
      )
    streamCount++
    const gone = new AbortController()
    reply.raw.once('close', () => {
      streamCount--
      gone.abort()
    })
    const lastTime = Number(headers['last-event-id'] ?? NaN)
    const events = eventsOf(log, filter, { signal: gone.signal, lastTime })
    return reply.type('text/event-stream').header('cache-control', 'no-store').send(Readable.from(events))
  })
  const reject = (): never => {
    throw new CallError(405, 'APPEND_ONLY', 'The log is append-only: records cannot be changed or deleted.')
  }
  app.put('/logs/:id', reject)
  app.delete('/logs/:id', reject)

  app.get('/consensus/status', () => ownStatus(id, log, clock))
  app.get('/status', async () => ({
    server: `node ${id}`,
    status: 'running',
    nodes: await allStatuses(urls, clock),
  }))
  app.get('/clock-skew', () => ({ skew_seconds: clock.offsetMs / 1000 }))
  await servePage(app)
  return app
}

const LOOPBACK = /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/i

/** Another site can point its own name at 127.0.0.1 (DNS rebinding), and the browser then lets it read the log. */
function hostError(requested: string, own: string): CallError | undefined {
  if (!LOOPBACK.test(own) || LOOPBACK.test(requested)) return undefined
  return new CallError(
    403,
    'HOST_NOT_ALLOWED',
    `This node listens on loopback. Use ${own}, not ${requested}.`,
  )
}

function originError({ 'sec-fetch-site': site = 'none' }: IncomingHttpHeaders): CallError | undefined {
  if (site === 'none' || site === 'same-origin') return undefined
  return new CallError(403, 'ORIGIN_NOT_ALLOWED', 'Requests from pages of other origins are not allowed.')
}

/** Returns the record with its timestamp corrected by the clock offset. */
function dated(sent: SentRecord, node: number, clock: NodeClock): LogRecord {
  const { timestamp = clock.now(), clock_offset_ms: offsetMs = clock.offsetMs, ...fields } = sent
  return { ...fields, timestamp: Math.round(timestamp + offsetMs), node, clock_offset_ms: offsetMs }
}

async function store(record: LogRecord, log: RecordLog): Promise<object> {
  const { duplicate, durability } = await log.append(record)
  // For a duplicate, do not echo the fields: the stored record with this id may differ.
  return duplicate === true ? { id: record.id, duplicate, durability } : { ...record, durability }
}

async function* eventsOf(
  log: RecordLog,
  filter: Filter,
  { signal, lastTime }: { readonly signal: AbortSignal; readonly lastTime: number },
): AsyncGenerator<string, void, undefined> {
  // Send something immediately, so that the browser sees the connection as open.
  yield 'retry: 1000\n\n'
  const from = lastTime > 0 ? Math.max(lastTime - OVERLAP_MS, filter.from ?? 0) : filter.from
  for await (const record of log.follow(filter, signal, from))
    yield `id: ${record.timestamp}\ndata: ${JSON.stringify(record)}\n\n`
}

function callError(error: unknown): unknown {
  if (error instanceof z.ZodError) return new CallError(400, 'INVALID_REQUEST', z.prettifyError(error))
  if (error instanceof TooManyRecordsError) return new CallError(400, 'TOO_MANY_RECORDS', error.message)
  // The record may or may not be stored. Retrying with the same id is safe either way.
  if (error instanceof SluiceError)
    return new CallError(error.retriable ? 503 : 500, error.code, error.message)
  return error
}

const FILES = {
  '/': ['../page/index.html', 'text/html; charset=utf-8'],
  '/page.css': ['../page/page.css', 'text/css; charset=utf-8'],
  '/page.js': ['./page/page.js', 'text/javascript; charset=utf-8'],
  '/record-list.js': ['./page/record-list.js', 'text/javascript; charset=utf-8'],
  '/node-table.js': ['./page/node-table.js', 'text/javascript; charset=utf-8'],
} as const
/** The content security policy: the page may load scripts, styles and data only from this node. */
const POLICY = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:"

async function servePage(app: FastifyInstance): Promise<void> {
  for (const [path, [file, type]] of Object.entries(FILES)) {
    const content = await readFile(new URL(file, import.meta.url))
    app.get(path, (_request, reply) =>
      reply.type(type).header('content-security-policy', POLICY).send(content),
    )
  }
}
