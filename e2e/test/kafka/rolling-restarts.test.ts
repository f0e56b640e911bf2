import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Producer, stringSerializers } from '@platformatic/kafka'
import { delay } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import kafkajs from 'kafkajs'
import { sluice } from '../../src/harness/command.js'
import { FAULT_SETTINGS } from '../../src/harness/fault-settings.js'
import { LocalCluster } from '../../src/index.js'
import { TransactionClients } from '../simulated/kafka/transaction-clients.js'

/** Each round restarts every broker. Every other round uses maintenance, and the rest only send SIGTERM. */
const ROUNDS = Number(process.env['ROLLING_RESTARTS'] ?? 2)
const PYTHON = process.env['SLUICE_TEST_PYTHON'] ?? 'python3'
const SCRIPT = fileURLToPath(new URL('rolling-restarts.py', import.meta.url))
const GO_SOURCE = fileURLToPath(new URL('rolling-restarts.go', import.meta.url))
const PARTITIONS = [0, 1, 2, 3, 4, 5]
const LIMIT_MS = 120_000
const PAUSE_MS = 20
/** Long enough for a stopping broker to find the connection idle. */
const LONG_PAUSE_MS = 300
const HEALTH_MS = 250

/** Writes 0, 1, 2, … to every partition of the topic with its name. */
interface Writer {
  readonly topic: string
  /** True if the manual allows a graceful stop to duplicate a message. */
  readonly mayRepeat: boolean
  readonly confirmed: string[]
  /** Resolves after `stop` is aborted, and rejects if the producer fails. */
  readonly done: Promise<void>
}

interface Problem {
  readonly kind: string
  readonly severity: string
  readonly broker_id?: number
}

let cluster: LocalCluster
/** The broker that is being restarted without maintenance, which health rightly reports as down. */
let unannouncedId: number | undefined
const stop = new AbortController()
beforeAll(async () => {
  cluster = await LocalCluster.start({
    env: FAULT_SETTINGS,
  })
})
afterAll(() => {
  stop.abort()
  return cluster.destroy()
})

async function repeat(confirmed: string[], send: (value: string) => Promise<unknown>): Promise<void> {
  while (!stop.signal.aborted) {
    await send(String(confirmed.length))
    confirmed.push(String(confirmed.length))
  }
}

/** The idempotent producer never pauses, so its next request races with every disconnect. */
function kafkaJs(topic: string, isIdempotent: boolean): Writer {
  const kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  // These are KafkaJS's defaults, which it shortens if NODE_ENV is `test`.
  const retry = { retries: 5, initialRetryTime: 300, maxRetryTime: 30_000, multiplier: 2, factor: 0.2 }
  const producer = kafka.producer({ idempotent: isIdempotent, retry })
  const confirmed: string[] = []
  const send = async (value: string): Promise<void> => {
    await producer.send({ topic, messages: PARTITIONS.map((partition) => ({ partition, value })) })
    if (!isIdempotent) await delay(PAUSE_MS)
  }
  const sending = producer.connect().then(() => repeat(confirmed, send))
  return { topic, mayRepeat: !isIdempotent, confirmed, done: sending.finally(() => producer.disconnect()) }
}

/** This client retries only at the same broker, so the application retries each partition that fails. */
function platformatic(topic: string): Writer {
  const producer = new Producer({
    clientId: topic,
    bootstrapBrokers: cluster.kafkaBrokers,
    serializers: stringSerializers,
    idempotent: true,
    retries: 1,
    retryDelay: 100,
  })
  const confirmed: string[] = []
  const sendTo = (partition: number, value: string): Promise<unknown> =>
    eventually(
      () =>
        producer.send({ messages: [{ topic, partition, value }] }).catch((error: unknown) => {
          producer.clearMetadata()
          throw error
        }),
      LIMIT_MS,
    )
  const send = async (value: string): Promise<void> => {
    await Promise.all(PARTITIONS.map((partition) => sendTo(partition, value)))
    await delay(PAUSE_MS)
  }
  const sending = producer.initIdempotentProducer({}).then(() => repeat(confirmed, send))
  return { topic, mayRepeat: false, confirmed, done: sending.finally(() => producer.close()) }
}

/** Builds the producer with Debian's Sarama, which does not name its software. Returns the program's path. */
async function buildSarama(): Promise<string> {
  const program = join(cluster.dataDirectory, 'sarama')
  const env = { ...process.env, GOPATH: '/usr/share/gocode', GO111MODULE: 'off', CGO_ENABLED: '0' }
  await promisify(execFile)('go', ['build', '-o', program, GO_SOURCE], { env })
  return program
}

/** Runs a producer that prints each confirmed round, and ends with its input. */
function external(
  topic: string,
  [program, ...args]: readonly [string, ...string[]],
  ...options: string[]
): Writer {
  const child = spawn(program, [
    ...args,
    cluster.kafkaBrokers.join(','),
    topic,
    String(PARTITIONS.length),
    ...options,
  ])
  const confirmed: string[] = []
  let errors = ''
  createInterface(child.stdout).on('line', (line) => confirmed.push(line))
  child.stderr.on('data', (chunk: Buffer) => (errors = (errors + chunk.toString()).slice(-2000)))
  stop.signal.addEventListener('abort', () => child.stdin.end())
  const done = once(child, 'close').then(([code]) => {
    if (code !== 0) throw new Error(errors)
  })
  return { topic, mayRepeat: false, confirmed, done }
}

/** Checks the health until `stop` is aborted, and returns the unexpected errors of each check. */
async function watchHealth(): Promise<Problem[][]> {
  const checks: Problem[][] = []
  while (!stop.signal.aborted) {
    const earlierId = unannouncedId
    const { problems } = await cluster.api.must('GET', '/overview')
    const isExpected = ({ kind, broker_id: id }: Problem): boolean =>
      kind === 'broker_down' && id !== undefined && (id === earlierId || id === unannouncedId)
    checks.push(
      (problems as Problem[]).filter((problem) => problem.severity === 'error' && !isExpected(problem)),
    )
    await delay(HEALTH_MS)
  }
  return checks
}

async function maintenance(id: number, ...flags: string[]): Promise<void> {
  const args = ['broker', 'maintenance', String(id), ...flags, '--wait', '2m']
  const url = `http://127.0.0.1:${cluster.port}`
  expect(await sluice([...args, '--url', url], cluster.dataDirectory)).toMatchObject({ code: 0 })
}

/** The supervisor starts the broker again. */
async function restart(id: number): Promise<void> {
  const broker = () => cluster.processes().find((one) => one.kind === 'broker' && one.id === id)
  const { pid, port } = broker()!
  process.kill(pid, 'SIGTERM')
  await until(() => (broker()?.pid ?? pid) !== pid, LIMIT_MS)
  await eventually(
    async () => expect((await fetch(`http://127.0.0.1:${port}/health/ready`)).status).toBe(200),
    LIMIT_MS,
  )
}

test(
  'rolling restarts cause no error in health, lose and reorder no message of four clients, and repeat only those of plain KafkaJS',
  async () => {
    const sarama = await buildSarama()
    for (const topic of [
      'kafkajs',
      'kafkajs-idempotent',
      'platformatic',
      'librdkafka',
      'sarama',
      'sarama-slow',
    ])
      await cluster.api.must('POST', '/topics', { topic, partitions: PARTITIONS.length })
    const writers = [
      kafkaJs('kafkajs', false),
      kafkaJs('kafkajs-idempotent', true),
      platformatic('platformatic'),
      external('librdkafka', [PYTHON, SCRIPT]),
      external('sarama', [sarama], '0ms'),
      external('sarama-slow', [sarama], `${LONG_PAUSE_MS}ms`),
    ]
    const done = Promise.all(writers.map((writer) => writer.done))
    done.catch(() => undefined)
    const progress = (): Promise<unknown> => {
      const counts = writers.map(({ confirmed }) => confirmed.length + 5)
      return Promise.race([
        done,
        until(() => writers.every(({ confirmed }, i) => confirmed.length >= counts[i]!), LIMIT_MS),
      ])
    }

    await progress()
    const watching = watchHealth()
    watching.catch(() => undefined)
    for (let round = 0; round < ROUNDS; round++)
      for (const id of [1, 2, 3]) {
        if (round % 2 === 0) await maintenance(id)
        else unannouncedId = id
        await restart(id)
        // It also waits until the broker has caught up.
        await maintenance(id, '--off')
        await progress()
        unannouncedId = undefined
      }
    stop.abort()
    await done
    const checks = await watching
    process.stdout.write(`health: ${checks.flat().length} unexpected errors in ${checks.length} checks\n`)

    const reader = new TransactionClients(cluster)
    for (const { topic, mayRepeat, confirmed } of writers) {
      let storedCount = 0
      for (const index of PARTITIONS) {
        const stored = await reader.committed({ topic, index })
        storedCount += stored.length
        expect({ topic, values: mayRepeat ? [...new Set(stored)] : stored }).toEqual({
          topic,
          values: confirmed,
        })
      }
      process.stdout.write(
        `${topic}: ${confirmed.length * PARTITIONS.length} confirmed, ${storedCount} stored\n`,
      )
    }
    expect(checks.flat()).toEqual([])
  },
  (ROUNDS + 1) * 3 * LIMIT_MS,
)
