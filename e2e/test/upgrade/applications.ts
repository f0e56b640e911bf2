import path from 'node:path'
import { expect } from '@jest/globals'
import { Sluice } from '@sluice/client'
import type { Closers } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import { NodeProcess } from '../../src/harness/node-process.js'
import { ROOT } from '../packaging/documented-code.js'
import { LIMIT_MS, Programs, PYTHON } from '../python/python.js'

const TOPICS = ['thumbnails', 'mail', 'scans']
/** Takes the same arguments as `bullmq-traffic.js`, apart from the build, and prints the same lines. */
const PYTHON_TRAFFIC = `
import itertools, os, signal, sys, threading, time
from sluice import Sluice

stop = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stop.set())

def report(word, job):
    os.write(1, f"{word} {job}\\n".encode())

def handle(message):
    time.sleep(0.1)
    if message.max_deliveries == 2 and message.delivery_count == 1:
        return message.nack()
    report("ran", message.text)

with Sluice(sys.argv[1]) as sluice:
    options = {"concurrency": 4, "backoff": 0.1, "results": True, "stop": stop}
    worker = threading.Thread(target=sluice.work, args=("scans", handle), kwargs=options)
    worker.start()
    for prefix in sys.argv[2:]:
        for count, more in enumerate(itertools.cycle([{}, {"priority": 3}, {"delay": 0.2}, {"max_deliveries": 2}])):
            if stop.wait(0.1):
                break
            sluice.publish("scans", f"{prefix}-{count}", **more)
            report("added", f"{prefix}-{count}")
    worker.join()
`

interface Application {
  readonly output: () => string
  readonly stop: () => Promise<number | null>
}

/** Node, BullMQ and Python applications of several builds, which share one queue for each library. */
export class Applications {
  readonly #url: string
  readonly #closers: Closers
  readonly #started: Application[] = []
  readonly #running = new Map<string | undefined, readonly Application[]>()

  constructor(url: string, closers: Closers) {
    this.#url = url
    this.#closers = closers
  }

  /** Starts one application for each library of the build at `root`. They add jobs only if they have a `name`. */
  start(root: string, name?: string): void {
    const argumentsOf = (library: string) =>
      name === undefined ? [this.#url] : [this.#url, `${name}-${library}`]
    const nodes = ['node', 'bullmq'].map((library) => {
      const program = path.join(ROOT, `e2e/dist/harness/mixed/${library}-traffic.js`)
      return new NodeProcess([program, root, ...argumentsOf(library)], {})
    })
    const python = new Programs(path.join(root, 'clients/python')).start([
      PYTHON,
      '-c',
      PYTHON_TRAFFIC,
      ...argumentsOf('python'),
    ])
    this.#closers.add('the applications', () =>
      Promise.all([...nodes.map((node) => node.stop('SIGKILL')), python.kill('SIGKILL')]),
    )
    const applications = [
      ...nodes.map((node) => ({ output: () => node.output, stop: () => node.stop() })),
      { output: () => python.output, stop: () => python.kill('SIGTERM') },
    ]
    this.#started.push(...applications)
    this.#running.set(name, applications)
  }

  /** Waits until each running application has added and run further jobs. */
  async expectProgress(): Promise<void> {
    const waits = [...this.#running.values()].flat().map((application) => {
      const counts = () => [jobsOf('added', [application]).length, jobsOf('ran', [application]).length]
      const before = counts()
      return until(
        () => counts().every((count, i) => count > before[i]! + 6),
        LIMIT_MS,
        () => application.output().slice(-4000),
      )
    })
    await Promise.all(waits)
  }

  async expectCleanStop(name: string): Promise<void> {
    for (const { stop, output } of this.#running.get(name)!)
      expect([await stop(), output().slice(-4000)]).toEqual([0, expect.any(String)])
    this.#running.delete(name)
  }

  /** Runs the jobs that the stopped applications have left, and checks that every added job ran exactly once. */
  async expectEachJobRanOnce(): Promise<void> {
    this.start(ROOT)
    const sluice = new Sluice(this.#url)
    this.#closers.add('the client', () => sluice.close())
    const added = jobsOf('added', this.#started).sort()
    const none = { count: 0, accuracy: 'exact' }
    await eventually(async () => {
      const ran = new Set(jobsOf('ran', this.#started))
      expect(added.filter((id) => !ran.has(id))).toEqual([])
      for (const topic of TOPICS)
        expect(await sluice.queue(topic).countJobs()).toMatchObject({
          waiting: none,
          active: none,
          retrying: none,
          failed: none,
        })
    }, LIMIT_MS)
    await Promise.all(this.#started.map(({ stop }) => stop()))
    expect(jobsOf('ran', this.#started).sort()).toEqual(added)
  }
}

function jobsOf(word: 'added' | 'ran', applications: readonly Application[]): string[] {
  const pattern = new RegExp(`^${word} (\\S+)\\n`, 'gm')
  return applications.flatMap(({ output }) => Array.from(output().matchAll(pattern), ([, id]) => id!))
}
