// Applications of the last release keep running while their cluster is upgraded, and are then replaced by current ones.
import path from 'node:path'
import { afterEach, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import { FEATURES } from '@sluice/metadata'
import { currentBuild, releasedBuild, RELEASES } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { NodeProcess } from '../../src/harness/node-process.js'
import { ROOT } from '../packaging/documented-code.js'
import { POSTGRES_URL } from '../upgrade/mixed-checks.js'
import { LIMIT_MS, Programs, PYTHON } from './python.js'

const BULLMQ_TRAFFIC = path.join(ROOT, 'e2e/dist/harness/mixed/bullmq-traffic.js')
/** Takes the same arguments as `bullmq-traffic.js`, apart from the build, and prints the same lines. */
const PYTHON_TRAFFIC = `
import itertools, os, signal, sys, threading, time
from sluice import Sluice

stop = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stop.set())

def report(word, job):
    os.write(1, f"{word} {job}\\n".encode())

def handle(message):
    time.sleep(0.02)
    if message.max_deliveries == 2 and message.delivery_count == 1:
        return message.nack()
    report("ran", message.text)

with Sluice(sys.argv[1]) as sluice:
    options = {"concurrency": 4, "backoff": 0.1, "results": True, "stop": stop}
    worker = threading.Thread(target=sluice.work, args=("scans", handle), kwargs=options)
    worker.start()
    for prefix in sys.argv[2:]:
        for count, more in enumerate(itertools.cycle([{}, {"priority": 3}, {"delay": 0.2}, {"max_deliveries": 2}])):
            if stop.wait(0.02):
                break
            sluice.publish("scans", f"{prefix}-{count}", **more)
            report("added", f"{prefix}-{count}")
    worker.join()
`

interface Application {
  readonly output: () => string
  readonly stop: () => Promise<number | null>
}

const closers = new Closers()
const started: Application[] = []

afterEach(() => closers.closeAll())

/** Starts a BullMQ and a Python application of the build at `root`. They add jobs only if they have a `name`. */
function startApplications(root: string, url: string, name?: string): readonly Application[] {
  const prefix = (library: string) => (name === undefined ? [] : [`${name}-${library}`])
  const node = new NodeProcess([BULLMQ_TRAFFIC, root, url, ...prefix('bullmq')], {})
  const python = new Programs(path.join(root, 'clients/python')).start([
    PYTHON,
    '-c',
    PYTHON_TRAFFIC,
    url,
    ...prefix('python'),
  ])
  closers.add('the applications', () => Promise.all([node.stop('SIGKILL'), python.kill('SIGKILL')]))
  const applications = [
    { output: () => node.output, stop: () => node.stop() },
    { output: () => python.output, stop: () => python.kill('SIGTERM') },
  ]
  started.push(...applications)
  return applications
}

function jobsOf(word: 'added' | 'ran', applications: readonly Application[]): string[] {
  const pattern = new RegExp(`^${word} (\\S+)\\n`, 'gm')
  return applications.flatMap(({ output }) => Array.from(output().matchAll(pattern), ([, id]) => id!))
}

/** Waits until each application has added and run further jobs. */
async function progressOf(applications: readonly Application[]): Promise<void> {
  for (const application of applications) {
    const counts = () => [jobsOf('added', [application]).length, jobsOf('ran', [application]).length]
    const before = counts()
    await until(
      () => counts().every((count, i) => count > before[i]! + 12),
      LIMIT_MS,
      () => application.output().slice(-4000),
    )
  }
}

async function expectCleanStop(applications: readonly Application[]): Promise<void> {
  for (const { stop, output } of applications)
    expect([await stop(), output().slice(-4000)]).toEqual([0, expect.any(String)])
}

test('BullMQ and Python applications run every job once through a rolling upgrade and a raised level', async () => {
  const previous = releasedBuild(RELEASES.at(-1)!.version)
  const cluster = await MixedCluster.start(previous, POSTGRES_URL)
  closers.add('the cluster', () => cluster.destroy())
  const url = `http://127.0.0.1:${cluster.loadBalancer.plan.port}`
  const old = startApplications(previous.root, url, 'old')
  await progressOf(old)

  for (const process of cluster.processes()) {
    await cluster.replace(process, currentBuild())
    await progressOf(old)
  }
  const current = startApplications(ROOT, url, 'new')
  await progressOf([...old, ...current])
  await eventually(() => cluster.api.must('PATCH', '/settings', { feature_level: FEATURES.max }), LIMIT_MS)
  await progressOf([...old, ...current])
  await expectCleanStop(old)
  await progressOf(current)
  await expectCleanStop(current)

  const last = startApplications(ROOT, url)
  const sluice = new Sluice(url)
  closers.add('the client', () => sluice.close())
  const added = jobsOf('added', started).sort()
  const none = { count: 0, accuracy: 'exact' }
  await eventually(async () => {
    expect(added.filter(isNotIn(jobsOf('ran', started)))).toEqual([])
    for (const topic of ['mail', 'scans'])
      expect(await sluice.queue(topic).countJobs()).toMatchObject({
        waiting: none,
        active: none,
        retrying: none,
        failed: none,
      })
  }, LIMIT_MS)
  await Promise.all(last.map(({ stop }) => stop()))
  expect(jobsOf('ran', started).sort()).toEqual(added)
}, 600_000)

function isNotIn(ids: readonly string[]): (id: string) => boolean {
  const set = new Set(ids)
  return (id) => !set.has(id)
}
