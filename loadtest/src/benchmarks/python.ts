import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { Sluice } from '@sluice/client'
import { Closers, invariant, median } from '@sluice/foundation'
import { alternate, ratiosOf } from '../alternating-rounds.js'
import { processorMs } from '../cpu-meter.js'
import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import { THIS_CHECKOUT } from '../peers/checkout.js'
import { bullmq } from '../peers/servers/bullmq.js'
import { single } from '../peers/servers/sluice.js'
import type { RunContext } from '../runner.js'
import { sized } from '../smoke.js'

const CLIENT = path.join(THIS_CHECKOUT, 'clients/python')
const JOB_BYTES = 1000
/** The throughput that the worker command should have, as a multiple of Celery's prefork pool. */
const COMMAND_RATIO_MIN = 2
/** Each takes a few seconds. */
const JOBS = sized({ sluice: 8000, command: 4000, celery: 1500 }, { sluice: 50, command: 50, celery: 50 })

/** The time and the CPU time of this process, the servers and the workers together, in milliseconds. */
interface Mark {
  readonly ms: number
  readonly cpuMs: number
}

interface Contender {
  readonly name: string
  readonly jobs: number
  /** Returns the marks of the first and the last job. */
  readonly drain: (queue: string, jobs: number) => Promise<readonly Mark[]>
}

interface Flags {
  readonly rounds: number
  readonly python: string
  readonly concurrency: number
}

export async function run({ rounds, python, concurrency }: Flags, context: RunContext): Promise<boolean> {
  const { closers, signal } = context
  const redis = (await bullmq.start(closers, signal)).address
  const cluster = (await single.start(closers, signal)).address
  const inPython = (system: string, url: string) => (queue: string, jobs: number) =>
    drainInPython(python, [system, url, queue, String(jobs), String(concurrency)], context)
  const contenders: readonly Contender[] = [
    { name: 'Python', jobs: JOBS.sluice, drain: inPython('sluice', cluster) },
    {
      name: 'Node',
      jobs: JOBS.sluice,
      drain: (queue, jobs) => drainInNode(cluster, queue, { jobs, concurrency }),
    },
    { name: 'worker command', jobs: JOBS.command, drain: inPython('command', cluster) },
    { name: 'worker command, prefetch', jobs: JOBS.sluice, drain: inPython('prefetch', cluster) },
    { name: 'Celery, prefork', jobs: JOBS.celery, drain: inPython('prefork', redis) },
    { name: 'Celery, threads', jobs: JOBS.celery, drain: inPython('threads', redis) },
  ]
  // Warms up the JIT compilers, for the cluster's HTTP and WebSocket paths and for the Node library.
  for (const { name, jobs, drain } of contenders.slice(0, 2)) await drain(`warm-up-${name}`, jobs)

  const results = await alternate(contenders, { rounds }, async ({ name, jobs, drain }, round) => {
    signal.throwIfAborted()
    const [first, last] = await drain(`jobs-${randomBytes(4).toString('hex')}`, jobs)
    invariant(first !== undefined && last !== undefined, `${name} handles every job`)
    const rate = (1000 * jobs) / (last.ms - first.ms)
    print(`round ${round}, ${name}: ${rate.toFixed(0)} jobs/s`)
    return { rate, cost: (last.cpuMs - first.cpuMs) / jobs }
  })
  const rows = contenders.map(({ name }, i) => ({
    name,
    rates: results[i]!.map(({ rate }) => rate),
    costs: results[i]!.map(({ cost }) => cost),
  }))

  const ratios = rows.map(({ name, rates, costs }) => {
    const ratio = median(ratiosOf(rows[0]!.rates, rates))
    const figures = `${median(rates).toFixed(0)} jobs/s, ${median(costs).toFixed(3)} ms of CPU time per job`
    print(`${name}: ${figures}. Python has ${ratio.toFixed(2)} × this throughput.`)
    return ratio
  })
  const [plain, prefetching, prefork] = rows.slice(2)
  const commandRatios = [plain!, prefetching!].map(({ name, rates }) => {
    const ratio = median(ratiosOf(rates, prefork!.rates))
    print(`${name}: ${ratio.toFixed(2)} × the throughput of Celery's prefork pool`)
    return ratio
  })
  reportGoal(Math.max(...commandRatios) >= COMMAND_RATIO_MIN && ratios.slice(4).every((ratio) => ratio >= 1))
  return true
}

function mark(): Mark {
  return { ms: performance.now(), cpuMs: processorMs(process.pid) }
}

async function drainInPython(
  python: string,
  args: readonly string[],
  { closers, interruptible }: RunContext,
): Promise<readonly Mark[]> {
  const child = spawn(python, [path.join(CLIENT, 'bench/drain.py'), ...args], {
    detached: true,
    env: { ...process.env, PYTHONPATH: path.join(CLIENT, 'src'), C_FORCE_ROOT: 'true' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const own = new Closers()
  closers.add('a Python worker', () => own.closeAll())
  own.add('its process group', () => {
    if (child.pid !== undefined && child.exitCode === null) process.kill(-child.pid, 'SIGKILL')
  })
  const marks: Mark[] = []
  const read = async (): Promise<void> => {
    for await (const line of createInterface(child.stdout))
      if (line === 'mark' && marks.push(mark()) === 2) return
  }
  await interruptible(read())
  await own.closeAll()
  return marks
}

async function drainInNode(
  url: string,
  topic: string,
  { jobs, concurrency }: { readonly jobs: number; readonly concurrency: number },
): Promise<readonly Mark[]> {
  const sluice = new Sluice(url)
  await sluice.publishAll(
    topic,
    Array.from({ length: jobs }, () => ({ value: randomBytes(JOB_BYTES / 2).toString('hex') })),
  )
  const marks: Mark[] = []
  let handled = 0
  await sluice.work(topic, { concurrency, prefetch: false }, ({ text }) => {
    invariant(text.length === JOB_BYTES, 'a job has its size')
    if (++handled === 1 || handled === jobs) marks.push(mark())
    if (handled === jobs) void sluice.close()
  })
  return marks
}
