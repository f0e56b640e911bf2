/**
 * Preloaded into the processes of a cluster. The first connection to its socket starts recording what runs beside the
 * jobs, and each one receives the spans since the previous one.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import fs from 'node:fs'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { createServer } from 'node:net'
import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { isMainThread } from 'node:worker_threads'
import type * as Foundation from '@sluice/foundation'
import type pg from 'pg'
import { workspaceUrl } from '../peers/checkout.js'
import { machineMs, SLOW_WRITE, type Span, TRACE_CHECKOUT, TRACE_DIRECTORY, traceSocket } from './span.js'

/** The activities of a job itself. */
const JOB_PATH =
  /^(raft|requests of the client library|produce|(un)?subscribe|settle|lease|publish|consumeByBody|acknowledge)$/i
const SPAN_MS_MIN = 0.1
/** A wait for a core can make a write slow, but only the disk stalls it. */
const WRITE_MS = { slow: 3, stalled: 200 }
/** Threads that write the log never use this share of a sample. */
const OTHER_THREADS = { sampleMs: 15, shareMin: 0.25 }

type Collection = PerformanceEntry & { readonly detail: { readonly kind: number } }

let spans: Span[] = []
/** The activity that started the running code, also after an `await`. */
const origin = new AsyncLocalStorage<string>()
/** Set until the callback in which the activity began has ended. */
let running: Omit<Span, 'toMs'> | undefined

function record(name: string, fromMs: number, toMs = machineMs()): void {
  if (toMs - fromMs >= SPAN_MS_MIN) spans.push({ name, fromMs, toMs })
}

function beginActivity(name: string): void {
  if (name !== origin.getStore()) origin.enterWith(name)
  if (name === running?.name) return
  endActivity()
  if (JOB_PATH.test(name)) return
  running = { name, fromMs: machineMs() }
  // A tick that a microtask queues runs after all microtasks.
  queueMicrotask(() => process.nextTick(endActivity))
}

function endActivity(): void {
  if (running !== undefined) record(running.name, running.fromMs)
  running = undefined
}

/** An activity also runs while it holds a database connection. */
function traceDatabase({ Pool }: typeof pg): void {
  const connect = Reflect.get(Pool.prototype, 'connect') as (this: pg.Pool) => Promise<pg.PoolClient>
  Reflect.set(Pool.prototype, 'connect', async function (this: pg.Pool) {
    const [name = 'Raft', fromMs, countBefore] = [origin.getStore(), machineMs(), this.totalCount]
    const client = await connect.call(this)
    if (this.totalCount > countBefore) record('a new database connection', fromMs)
    const release = client.release.bind(client)
    client.release = (error) => {
      record(JOB_PATH.test(name) ? 'an unnamed query' : name, fromMs)
      release(error)
    }
    return client
  })
}

function traceWrites(): void {
  const write = fs.write as (...args: unknown[]) => void
  Reflect.set(fs, 'write', (...args: unknown[]) => {
    const callback = args.pop() as (...results: unknown[]) => void
    const fromMs = machineMs()
    write(...args, (...results: unknown[]) => {
      const ms = machineMs() - fromMs
      if (ms >= WRITE_MS.slow)
        record(ms < WRITE_MS.stalled ? SLOW_WRITE : 'a stalled write to the log', fromMs)
      callback(...results)
    })
  })
  syncBuiltinESMExports()
}

function traceCollections(): void {
  new PerformanceObserver((list) => {
    for (const { startTime, duration, detail } of list.getEntries() as Collection[]) {
      const isYoung = detail.kind === constants.NODE_PERFORMANCE_GC_MINOR
      const name = isYoung ? 'young garbage collection' : 'full garbage collection'
      record(name, machineMs(startTime), machineMs(startTime + duration))
    }
  }).observe({ entryTypes: ['gc'] })
}

/** Returns a function that takes a sample if one is due. A timer would wake the process. */
function otherThreadSampler(): () => void {
  const file = fs.openSync('/proc/thread-self/schedstat', 'r')
  const bytes = Buffer.alloc(64)
  const readMs = (): number => {
    // This system call also brings the thread's figure up to date.
    const { user, system } = process.cpuUsage()
    const threadNs = Number.parseInt(bytes.toString('latin1', 0, fs.readSync(file, bytes, 0, 64, 0)))
    return (user + system) / 1000 - threadNs / 1e6
  }
  let last = { atMs: machineMs(), cpuMs: readMs() }
  return () => {
    const atMs = machineMs()
    if (atMs - last.atMs < OTHER_THREADS.sampleMs) return
    const cpuMs = readMs()
    if (cpuMs - last.cpuMs >= OTHER_THREADS.shareMin * (atMs - last.atMs))
      record("V8's compiler and collector threads", last.atMs, atMs)
    last = { atMs, cpuMs }
  }
}

async function start(checkout: string): Promise<void> {
  const { watchActivity } = (await import(workspaceUrl(checkout, 'libs/foundation'))) as typeof Foundation
  const sample = otherThreadSampler()
  // This replaces the listener that names the activities of a stall.
  watchActivity((name) => {
    sample()
    beginActivity(name)
  })
  traceDatabase(createRequire(workspaceUrl(checkout, 'libs/persistence'))('pg') as typeof pg)
  traceWrites()
  traceCollections()
}

const { [TRACE_DIRECTORY]: directory, [TRACE_CHECKOUT]: checkout } = process.env
if (isMainThread && directory !== undefined && checkout !== undefined) {
  let started: Promise<void> | undefined
  createServer((socket) => {
    socket.on('error', () => undefined)
    void (started ??= start(checkout)).then(() => {
      socket.end(JSON.stringify(spans))
      spans = []
    })
  })
    .listen(traceSocket(directory, process.pid))
    .unref()
}
