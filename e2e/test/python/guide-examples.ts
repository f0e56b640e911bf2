import { expect } from '@jest/globals'
import { Sluice } from '@sluice/client'
import type { Closers } from '@sluice/foundation'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { examplesIn, textOf } from '../packaging/documented-code.js'
import { type Programs, PYTHON } from './python.js'
import { startShopDatabase } from './shop-database.js'

export const GUIDE = 'docs/guides/python.md'

/** The key and value of each message that the guide publishes through the outbox. */
export const PURCHASES = [['ada', { cents: 450 }]]

interface GuideParts {
  readonly programs: Programs
  readonly closers: Closers
  readonly cwd: string
  /** The folder from which the examples import the client. */
  readonly packages: string
  /** Runs the examples that need no database driver. */
  readonly python: string
}

/** Returns the examples by file name. django-example.test.ts runs the other examples. */
export function guideExamplesOf(root: string): ReadonlyMap<string, string> {
  return new Map(
    examplesIn(textOf(GUIDE, root))
      .filter(({ text }) => /^# \w+\.py/.test(text))
      .map(({ text }) => [/^# (\S+)/.exec(text)![1]!, text]),
  )
}

/** Runs the examples, and returns what their outbox has published. A comment after a call of `print` must be its output. */
export async function followGuide(root: string, parts: GuideParts): Promise<unknown[]> {
  const { programs, closers, cwd, packages } = parts
  const examples = guideExamplesOf(root)
  const cluster = await LocalCluster.start({ single: true, brokers: 1 })
  closers.add('the cluster', () => cluster.destroy())
  const url = `http://127.0.0.1:${cluster.port}`
  const env = {
    PYTHONPATH: packages,
    SHOP_DATABASE_URL: await startShopDatabase(cluster, [undefined], closers),
  }
  const started = new Map<string, ReturnType<Programs['start']>>()
  for (const [file, text] of examples) {
    const python = text.includes('import psycopg') ? PYTHON : parts.python
    const program = programs.start([python, '-c', text.replace('http://127.0.0.1:8080', url)], { cwd, env })
    for (const [, line] of text.matchAll(/print\(.*\) {2}# (.*)/g)) await program.printed(line!)
    if (text.includes('sluice.work(')) started.set(file, program)
    else await program.succeeded()
  }
  expect([...started.keys()]).toEqual(
    ['worker.py', 'hooks.py', 'audit.py'].filter((file) => examples.has(file)),
  )
  for (const worker of started.values()) expect(await worker.kill('SIGTERM')).toBe(0)
  expect(started.get('audit.py')!.output).toBe('audited acme\n')

  const sluice = new Sluice(url)
  closers.add('the client', () => sluice.close())
  const purchases: unknown[] = []
  for await (const message of sluice.subscribe('purchases', { group: 'receipts' })) {
    purchases.push([message.key, message.json()])
    break
  }
  return purchases
}
