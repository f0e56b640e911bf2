import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { connect } from 'node:net'
import os from 'node:os'
import path from 'node:path'
import { json } from 'node:stream/consumers'
import { Worker } from 'node:worker_threads'
import { Sluice } from '@sluice/client'
import { type ClusterProcess, LocalCluster, until } from '@sluice/e2e'
import { type Closers, delay, quantile } from '@sluice/foundation'
import { inParallel } from '../in-parallel.js'
import { THIS_CHECKOUT } from '../peers/checkout.js'
import { persistently } from './failure.js'
import { HttpClient } from './http-client.js'
import { KafkaClient } from './kafka-client.js'
import {
  mainThreadCpuMs,
  mainThreadRunnableMs,
  PROBE_DIRECTORY,
  PROBE_PROFILES,
  type ProbeReport,
  probeSocket,
} from './probe-report.js'

export interface ClusterFlags {
  readonly checkout?: string
  readonly port?: number
  readonly profile?: boolean
}

/** What has happened in the cluster since the previous observation. */
export interface Observation {
  readonly durationMs: number
  readonly processes: readonly (ProbeReport & { readonly name: string })[]
  readonly restartCount: number
  readonly leaderChangeCount: number
  /** The causes for which brokers have given up their leaderships, such as `disk`. */
  readonly impairments: readonly string[]
  readonly managerDownCount: number
  /** Entries in the Raft logs of the metadata and of all partitions but the bystander's. */
  readonly entryCount: number
  /** The latencies of the bystander, which publishes to a topic of its own. A failure counts as infinite. */
  readonly publishesMs: readonly number[]
}

interface RaftGroup {
  readonly term: number
  readonly applied: number
}

interface BrokerStatus {
  readonly partitions: readonly (RaftGroup & { readonly name: string; readonly role: string })[]
  readonly metadata: { readonly applied: number; readonly role: string }
}

const BYSTANDER_TOPIC = 'bystander'
const IMPAIRED = /^\{.*this broker is impaired.*$/gm
const METADATA = 'metadata'
/** Makes the background tasks act on a case's data within seconds. */
const SETTINGS = {
  BROKER_RETENTION_CHECK_MS: '1000',
  BROKER_RETENTION_ACKED_MS_MIN: '0',
  BROKER_ABORTED_RETENTION_MS: '0',
  BROKER_COMPRESS_AFTER_MS: '10000',
  SLUICE_PRODUCER_DEAD_AFTER_MS: '1000',
}
const WARM_UP_PUBLISHES = 1000
const PREFERRED_LEADERS_MS_MAX = 5000
const SETTLE_MS_MAX = 20_000
const SETTLE_STEP_MS = 250
/** A main thread that is runnable for less than this share of the time has no backlog. */
const QUIET_SHARE = 0.6
const STUCK_SHARE = 0.2

/** Three brokers with their managers and access control, with the probe in every process. */
export class ProbedCluster {
  readonly local: LocalCluster
  http: HttpClient
  kafka: KafkaClient
  readonly #usual = { p99sMs: [] as number[], cpuShare: 0, observationCpuMs: 0 }
  readonly #key: string
  readonly #directory: string
  #library: Sluice | undefined
  #bystander: Worker | undefined
  #last = {
    atMs: 0,
    pids: new Set<number>(),
    groups: new Map<string, RaftGroup>(),
    managerDownCount: 0,
    impaired: new Set<string>(),
  }

  private constructor(local: LocalCluster, key: string, directory: string) {
    this.local = local
    this.#key = key
    this.#directory = directory
    this.http = this.newHttpClient()
    this.kafka = this.newKafkaClient()
  }

  static async start({ checkout, port, profile }: ClusterFlags, closers: Closers): Promise<ProbedCluster> {
    const directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-probes-'))
    closers.add('the sockets of the probes', () => rm(directory, { recursive: true, force: true }))
    const key = randomBytes(24).toString('hex')
    const env = {
      ...SETTINGS,
      SLUICE_ADMIN_KEY: key,
      NODE_OPTIONS: `--import=${builtUrl('probe.js').href}`,
      [PROBE_DIRECTORY]: directory,
      [PROBE_PROFILES]: String(profile === true),
    }
    const program = programOf(checkout ?? THIS_CHECKOUT)
    const local = await LocalCluster.start({ env, program, ...(port !== undefined && { port }) })
    closers.add('the cluster', () => local.destroy())
    const cluster = new ProbedCluster(local, key, directory)
    closers.add('the clients', () => cluster.abandonRequests())
    await persistently(() => cluster.http.send('createTopic', { topic: BYSTANDER_TOPIC, partitions: 3 }))
    const publish = () => cluster.http.send('publish', { topic: BYSTANDER_TOPIC, message: 'warm-up' })
    await inParallel(WARM_UP_PUBLISHES, 4, () => persistently(publish))
    const workerData = { url: `http://127.0.0.1:${local.port}`, key, topic: BYSTANDER_TOPIC }
    const bystander = new Worker(builtUrl('bystander-thread.js'), { workerData })
    closers.add('the bystander', () => bystander.terminate().then(() => undefined))
    cluster.#bystander = bystander
    return cluster
  }

  get library(): Sluice {
    return (this.#library ??= new Sluice(`http://127.0.0.1:${this.local.port}`, { key: this.#key }))
  }

  newHttpClient(port = this.local.port, key = this.#key): HttpClient {
    return new HttpClient(`http://127.0.0.1:${port}`, key)
  }

  newKafkaClient(): KafkaClient {
    return new KafkaClient(this.local.kafkaBrokers, this.#key)
  }

  /** Closes all connections of `http`, `kafka` and `library`. They reject further requests until `reconnect`. */
  async abandonRequests(): Promise<void> {
    this.kafka.close()
    await Promise.all([this.http.close(), this.#library?.close()])
  }

  reconnect(): void {
    this.#library = undefined
    this.http = this.newHttpClient()
    this.kafka = this.newKafkaClient()
  }

  /** The bystander's median p99 between the cases. The work that one case leaves behind would dominate a pooled p99. */
  get usualP99Ms(): number {
    return quantile(this.#usual.p99sMs, 0.5)
  }

  /** The CPU time that the cluster uses without a case, including that of one observation. */
  usualCpuMs(durationMs: number): number {
    return this.#usual.observationCpuMs + this.#usual.cpuShare * durationMs
  }

  /** Call it repeatedly, because the usual figures change with the cluster's data and the machine's load. */
  async measureUsual(durationMs: number): Promise<void> {
    const usual = this.#usual
    await this.settle()
    await this.observe()
    usual.observationCpuMs = cpuMsIn(await this.observe())
    await delay(durationMs)
    const seen = await this.observe()
    usual.cpuShare = Math.max(0, cpuMsIn(seen) - usual.observationCpuMs) / seen.durationMs
    usual.p99sMs.push(quantile(seen.publishesMs, 0.99))
  }

  /** Returns a function that gives the CPU time, or another time, of each main thread since this call. */
  meter(read = mainThreadCpuMs): () => readonly { readonly process: ClusterProcess; readonly ms: number }[] {
    const msOf = ({ pid }: ClusterProcess): number => (existsSync(`/proc/${pid}`) ? read(pid) : 0)
    const from = this.#services().map((process) => ({ process, ms: msOf(process) }))
    return () => from.map(({ process, ms }) => ({ process, ms: Math.max(0, msOf(process) - ms) }))
  }

  async observe(): Promise<Observation> {
    const last = this.#last
    const services = this.#services()
    const durationMs = performance.now() - last.atMs
    this.#bystander!.postMessage('report')
    const [[publishesMs], reports] = await Promise.all([
      once(this.#bystander!, 'message') as Promise<[number[]]>,
      Promise.all(services.map((one) => this.#reportOf(one))),
    ])
    let groups = await this.#raftGroups()
    if ([...groups.keys()].some((name) => !last.groups.has(name))) {
      await this.#awaitPreferredLeaders()
      groups = await this.#raftGroups()
    }
    const managerDownCount = this.local
      .logOf(this.local.process('load-balancer'))
      .split('a manager is down').length
    const impaired = services.flatMap((one) =>
      one.kind === 'broker' ? (this.local.logOf(one).match(IMPAIRED) ?? []) : [],
    )
    // The status requests do not count for the next case.
    await Promise.all(services.filter(({ kind }) => kind === 'broker').map((one) => this.#reportOf(one)))
    const pids = new Set(services.map(({ pid }) => pid))
    this.#last = { atMs: performance.now(), pids, groups, managerDownCount, impaired: new Set(impaired) }
    return {
      durationMs,
      processes: reports.flat(),
      restartCount: [...last.pids].filter((pid) => !pids.has(pid)).length,
      leaderChangeCount: [...last.groups].filter(
        ([name, { term }]) => (groups.get(name)?.term ?? term) !== term,
      ).length,
      impairments: impaired
        .filter((line) => !last.impaired.has(line))
        .map((line) => (JSON.parse(line) as { impairment: string }).impairment),
      managerDownCount: managerDownCount - last.managerDownCount,
      entryCount: [...groups]
        .filter(([name]) => !name.startsWith(BYSTANDER_TOPIC))
        .reduce((sum, [name, { applied }]) => sum + applied - (last.groups.get(name)?.applied ?? 0), 0),
      publishesMs,
    }
  }

  /** Waits for the end of abandoned work, and returns the processes that are still busy at the timeout. */
  async settle(): Promise<readonly ClusterProcess[]> {
    const deadline = performance.now() + SETTLE_MS_MAX
    const cpuMeter = this.meter()
    while (performance.now() < deadline) {
      const meter = this.meter(mainThreadRunnableMs)
      await delay(SETTLE_STEP_MS)
      if (meter().every(({ ms }) => ms < QUIET_SHARE * SETTLE_STEP_MS)) return []
    }
    // On a busy machine, even a process without a backlog is often runnable.
    return cpuMeter().flatMap(({ process, ms }) => (ms > STUCK_SHARE * SETTLE_MS_MAX ? [process] : []))
  }

  /** Kills processes, and waits until the cluster is ready and its leaders have stopped changing. */
  async restart(processes: readonly ClusterProcess[]): Promise<void> {
    const count = this.#last.pids.size
    for (const one of processes) this.local.kill(one)
    await until(async () => {
      const running = this.#services().filter(({ pid }) => processes.every((one) => one.pid !== pid))
      const responses = await Promise.all(
        running.map(({ port }) => fetch(`http://127.0.0.1:${port}/health/ready`)),
      )
      return running.length >= count && responses.every(({ ok }) => ok)
    }, 120_000)
    await until(async () => {
      const before = JSON.stringify([...(await this.#raftGroups())].map(([, { term }]) => term))
      await delay(2000)
      return before === JSON.stringify([...(await this.#raftGroups())].map(([, { term }]) => term))
    }, 120_000)
  }

  /** A new partition can move to its preferred leader, which must not count as a leader change of the next case. */
  async #awaitPreferredLeaders(): Promise<void> {
    const isBalanced = async (): Promise<boolean> =>
      (await this.http.send('listBrokers')).brokers.every(({ leads, preferred }) => leads === preferred)
    await until(isBalanced, PREFERRED_LEADERS_MS_MAX).catch(() => undefined)
  }

  #services(): readonly ClusterProcess[] {
    return this.local.processes().filter(({ kind }) => kind !== 'postgres')
  }

  /** A process that has just exited has no report. */
  #reportOf({ name, pid }: ClusterProcess): Promise<Observation['processes']> {
    return json(connect(probeSocket(this.#directory, pid))).then(
      (report) => [{ name, ...(report as ProbeReport) }],
      () => [],
    )
  }

  /** Returns the Raft groups that have a leader. The metadata reports no term, so its leader's port stands for it. */
  async #raftGroups(): Promise<Map<string, RaftGroup>> {
    const groups = new Map<string, RaftGroup>()
    const brokers = this.#services().filter(({ kind }) => kind === 'broker')
    const statuses = await Promise.all(brokers.map((broker) => this.#statusOf(broker)))
    for (const [index, status] of statuses.entries()) {
      for (const one of status?.partitions ?? []) if (one.role === 'leader') groups.set(one.name, one)
      if (status?.metadata?.role === 'leader')
        groups.set(METADATA, { term: brokers[index]!.port, applied: status.metadata.applied })
    }
    return groups
  }

  async #statusOf({ port }: ClusterProcess): Promise<Partial<BrokerStatus> | undefined> {
    const client = this.newHttpClient(port)
    return client
      .request('GET', '/status')
      .then((body) => body.json() as Promise<BrokerStatus>)
      .catch(() => undefined)
      .finally(() => void client.close())
  }
}

export function cpuMsIn({ processes }: Observation): number {
  return processes.reduce((sum, { cpuMs }) => sum + cpuMs, 0)
}

/** Jest runs this module from its source, but other threads and processes need built files. */
function builtUrl(file: string): URL {
  return new URL(`../../dist/stalls/${file}`, import.meta.url)
}

function programOf(folder: string): string {
  const files = ['apps/cli/dist/main.js', 'bin/sluice.js'].map((file) => path.resolve(folder, file))
  const program = files.find((file) => existsSync(file))
  if (program === undefined)
    throw new Error(`${folder} is neither a built checkout nor an installed package.`)
  return program
}
