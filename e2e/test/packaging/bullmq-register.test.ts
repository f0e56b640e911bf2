import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import path from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { build } from 'esbuild'
import { installBullmq5, installBullmqPackages } from '../../src/harness/drivers/packages.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { projectWithPackage } from './packed-package.js'

const PRELOAD = '--require sluice/bullmq/register'
const ADMIN_KEY = 'the-admin-key-of-the-preload-tests'

const CONNECTION = `{ host: '127.0.0.1', port: Number(process.env.REDIS_PORT) }`
const QUEUE_AT_IMPORT = `
  const { Queue } = require('bullmq')
  exports.connection = ${CONNECTION}
  exports.mail = new Queue(process.env.QUEUE, { connection: exports.connection }).on('error', () => {})`
const MANUAL_SWITCH = `
  import { setDefaultBackendFactory } from 'bullmq'
  import { Sluice } from 'sluice'
  import { sluiceBackend } from 'sluice/bullmq'
  setDefaultBackendFactory(sluiceBackend(new Sluice(process.env.SLUICE_URL)))`
/** Ends a program whose queue keeps reconnecting to Redis, once its warnings have been printed. */
const EXIT = 'setImmediate(() => process.exit())'

const FILES = {
  'queues.cjs': QUEUE_AT_IMPORT,
  'node_modules/with-6/index.js': QUEUE_AT_IMPORT,
  'node_modules/with-5/index.js': QUEUE_AT_IMPORT,
  'processor.js': `
    import { mail } from './queues.cjs'
    export default async (job) => void (await mail.add(job.name, {}))`,
  // It never calls process.exit(), so it ends only if the preload leaves nothing open.
  'main.js': `
    import { fileURLToPath } from 'node:url'
    import { Queue, QueueEvents, Worker } from 'bullmq'
    import dependency from 'with-6'
    import { connection, mail } from './queues.cjs'

    const processor = fileURLToPath(new URL('processor.js', import.meta.url))
    for (const [name, useWorkerThreads] of [['fork', false], ['thread', true]]) {
      const queue = new Queue(mail.name + name, { connection })
      const events = new QueueEvents(queue.name, { connection })
      const worker = new Worker(queue.name, processor, { connection, useWorkerThreads })
      await (await queue.add(name, {})).waitUntilFinished(events)
      await Promise.all([worker.close(), events.close(), queue.close()])
    }
    await mail.add('module', {})
    await dependency.mail.add('dependency', {})
    const names = []
    const worker = new Worker(mail.name, async (job) => void names.push(job.name), { connection })
    await new Promise((resolve) => worker.on('completed', () => names.length === 4 && resolve()))
    await Promise.all([worker.close(), mail.close(), dependency.mail.close()])
    console.log(names.sort().join(' '))`,
  'loader.js': `
    import { register } from 'node:module'
    register('./hooks.js', import.meta.url)`,
  // Node bypasses its CommonJS loader for a module whose source comes from a hook.
  'hooks.js': `
    import { readFileSync } from 'node:fs'
    export async function load(url, context, next) {
      const loaded = await next(url, context)
      return loaded.format === 'commonjs' ? { ...loaded, source: readFileSync(new URL(url)) } : loaded
    }`,
  // A hook that does not call the next one bypasses the preload's hook.
  'short-circuit.js': `
    import { readFileSync } from 'node:fs'
    import { registerHooks } from 'node:module'
    registerHooks({
      load: (url, context, next) =>
        url.endsWith('/create-backend.js')
          ? { format: 'commonjs', source: readFileSync(new URL(url), 'utf8'), shortCircuit: true }
          : next(url, context),
    })`,
  'add.cjs': `
    const { mail } = require('./queues.cjs')
    mail.add('welcome', {}).then(() => 'added', (error) => error.code).then(console.log).then(() => mail.close())`,
}

interface Outcome {
  readonly hasFailed: boolean
  readonly stdout: string
  readonly stderr: string
}

const closers = new Closers()
let project: string
let settings: NodeJS.ProcessEnv
let redisConnectionCount = 0
let runCount = 0

beforeAll(async () => {
  project = await projectWithPackage()
  const modules = path.join(project, 'node_modules')
  const [six, five] = [await installBullmqPackages(), await installBullmq5()]
  // BullMQ is copied, because Node would resolve links to one and the same copy.
  for (const folder of ['bullmq', 'with-6/node_modules/bullmq'])
    cpSync(path.join(six, 'bullmq'), path.join(modules, folder), { recursive: true })
  for (const source of [six, five])
    for (const name of readdirSync(source).filter((one) => !existsSync(path.join(modules, one))))
      symlinkSync(path.join(source, name), path.join(modules, name))
  mkdirSync(path.join(modules, 'with-5'))
  symlinkSync(five, path.join(modules, 'with-5/node_modules'))
  for (const [file, text] of Object.entries(FILES)) save(file, text)

  // Stands in for Redis, which cannot receive a command without a connection.
  const redis = createServer((socket) => {
    redisConnectionCount++
    socket.destroy()
  }).listen(0, '127.0.0.1')
  await once(redis, 'listening')
  closers.add('redis', () => void redis.close())
  const cluster = await LocalCluster.start({ single: true, brokers: 1, env: { SLUICE_ADMIN_KEY: ADMIN_KEY } })
  closers.add('cluster', () => cluster.destroy())
  settings = {
    PATH: process.env['PATH'],
    NODE_OPTIONS: PRELOAD,
    SLUICE_URL: `http://127.0.0.1:${cluster.port}`,
    SLUICE_KEY: ADMIN_KEY,
    REDIS_PORT: String((redis.address() as AddressInfo).port),
  }
}, 600_000)

afterAll(() => closers.closeAll())

function save(file: string, text: string): void {
  writeFileSync(path.join(project, file), text)
}

/** Runs a program in the project, with a queue name that no other run uses. */
function outcomeOf(program: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Outcome> {
  const options = { cwd: project, env: { ...settings, QUEUE: `mail${++runCount}`, ...env }, timeout: 100_000 }
  return new Promise((resolve) => {
    execFile(program, args, options, (error, stdout, stderr) =>
      resolve({ hasFailed: error !== null, stdout, stderr }),
    )
  })
}

const quietly = (stdout: string): Outcome => ({ hasFailed: false, stdout, stderr: '' })

describe('as a preload,', () => {
  beforeEach(() => {
    redisConnectionCount = 0
  })

  test.each([PRELOAD, '--import sluice/bullmq/register'])(
    "NODE_OPTIONS=%s moves a queue at import, both sandboxes and a dependency's BullMQ, and the program exits",
    async (NODE_OPTIONS) => {
      expect(await outcomeOf(process.execPath, ['main.js'], { NODE_OPTIONS })).toEqual(
        quietly('dependency fork module thread\n'),
      )
      expect(redisConnectionCount).toBe(0)
    },
  )

  test('a flag on the command line reaches both sandboxes too', async () => {
    expect(
      await outcomeOf(process.execPath, [...PRELOAD.split(' '), 'main.js'], { NODE_OPTIONS: '' }),
    ).toEqual(quietly('dependency fork module thread\n'))
    expect(redisConnectionCount).toBe(0)
  })

  // BullMQ 6.2 reads the default before its constructor runs.
  test.each([PRELOAD, '--import sluice/bullmq/register', `--require bullmq ${PRELOAD}`])(
    'NODE_OPTIONS=%s sets the default before any queue exists',
    async (NODE_OPTIONS) => {
      const isRedis =
        "(bullmq => bullmq.getDefaultBackendFactory() === bullmq.createRedisBackend)(require('bullmq'))"
      expect(await outcomeOf(process.execPath, ['-p', isRedis], { NODE_OPTIONS })).toEqual(quietly('false\n'))
    },
  )

  // Node has deprecated `register()`, but loaders still use it.
  test.each(['./loader.js', './short-circuit.js'])(
    'a BullMQ that the custom loader %s has loaded is switched too',
    async (loader) => {
      expect(
        await outcomeOf(process.execPath, ['--disable-warning=DEP0205', '--import', loader, 'add.cjs']),
      ).toEqual(quietly('added\n'))
      expect(redisConnectionCount).toBe(0)
    },
  )

  test('a program without BullMQ needs no settings, and loads only the preload', async () => {
    const list = "Object.keys(require.cache).map((file) => path.basename(file)).join(' ')"
    expect(await outcomeOf(process.execPath, ['-p', list], { SLUICE_URL: undefined })).toEqual(
      quietly('register.js\n'),
    )
  })
})

const node = (file: string, env?: NodeJS.ProcessEnv): Promise<Outcome> =>
  outcomeOf(process.execPath, [file], env)

/** Runs an ES module, and returns its warnings about the switch. */
async function warningsOf(source: string, env?: NodeJS.ProcessEnv): Promise<string[]> {
  save('program.js', `${source}\n${EXIT}`)
  return warningsIn(await node('program.js', env))
}

function warningsIn({ hasFailed, stderr }: Outcome): string[] {
  if (hasFailed) throw new Error(stderr)
  return stderr.match(/(?<=\[SLUICE_BULLMQ_NOT_SWITCHED\] SluiceWarning: ).*/g) ?? []
}

describe('the settings of the preload', () => {
  beforeEach(() => {
    redisConnectionCount = 0
  })

  test.each([
    [{ SLUICE_URL: undefined }, 'Set SLUICE_URL'],
    [{ SLUICE_URL: 'redis://127.0.0.1' }, /SLUICE_URL.*is not an address/],
    [{ SLUICE_TLS_CA_FILE: 'missing.pem' }, /SLUICE_TLS_CA_FILE.*missing\.pem/],
  ])('fail the first queue with %j, instead of leaving it on Redis', async (env, message) => {
    expect(await node('add.cjs', env)).toEqual({
      hasFailed: true,
      stdout: '',
      stderr: expect.stringMatching(message),
    })
    expect(redisConnectionCount).toBe(0)
  })

  test.each([undefined, 'a-wrong-key'])('fail add() with the key %s', async (SLUICE_KEY) => {
    expect(await node('add.cjs', { SLUICE_KEY })).toEqual(quietly('UNAUTHENTICATED\n'))
    expect(redisConnectionCount).toBe(0)
  })

  test('fail if .env has a malformed line with one of them', async () => {
    save('.env', `SLUICE_KEY: ${ADMIN_KEY}\n`)
    try {
      const printed = JSON.stringify(await node('add.cjs', { SLUICE_KEY: undefined }))
      expect(printed).toContain('.env, line 1: write SLUICE_KEY=value')
      expect(printed).not.toContain(ADMIN_KEY)
    } finally {
      rmSync(path.join(project, '.env'))
    }
  })

  test('come from .env, unless the environment has them', async () => {
    save('.env', `\ufeffSLUICE_URL=${settings['SLUICE_URL']!}\nSLUICE_KEY=a-wrong-key\n`)
    try {
      expect(await node('add.cjs', { SLUICE_URL: undefined })).toEqual(quietly('added\n'))
    } finally {
      rmSync(path.join(project, '.env'))
    }
  })
})

describe('the preload warns', () => {
  test('once of BullMQ 5', async () => {
    const another = `import { mail } from 'with-5'\nnew mail.constructor('other', mail.opts)`
    expect(await warningsOf(another)).toEqual([
      expect.stringMatching(/^The queue "mail\d+" does not use Sluice.*bullmq is older than version 6/),
    ])
  })

  test('of a BullMQ in a minified bundle', async () => {
    await build({
      stdin: { contents: `require('./queues.cjs');${EXIT}`, resolveDir: project },
      outfile: path.join(project, 'bundle.cjs'),
      bundle: true,
      minify: true,
      platform: 'node',
      external: ['pg', 'redis'],
      logLevel: 'error',
    })
    expect(warningsIn(await node('bundle.cjs'))).toEqual([expect.stringContaining('Its BullMQ is bundled')])
  })

  test('of a queue with a factory for Redis', async () => {
    const source = `
      import { createRedisBackend, Queue } from 'bullmq'
      new Queue('old', { connection: ${CONNECTION} }, createRedisBackend)`
    expect(await warningsOf(source)).toEqual([expect.stringMatching(/"old".*another backend factory/)])
  })

  test('of a sandbox whose environment lacks the preload', async () => {
    const source = `
      import { Worker } from 'bullmq'
      new Worker('render', './processor.js', { connection: {}, autorun: false, workerForkOptions: { env: {} } })`
    expect(await warningsOf(source)).toEqual([expect.stringMatching(/"render" has a sandboxed processor/)])
  })

  test('of nothing if the application also sets the default', async () => {
    expect(await warningsOf(`${MANUAL_SWITCH}\nawait import('./queues.cjs')`)).toEqual([])
  })
})

describe('without the preload, setDefaultBackendFactory() warns', () => {
  test.each([
    ['of a queue that an import has created', './queues.cjs', 'created before the switch'],
    ['of another copy of BullMQ 6', 'with-6', 'with-6/node_modules/bullmq is a separate copy'],
    ['of BullMQ 5', 'with-5', 'older than version 6'],
  ])('%s', async (_, imported, warning) => {
    expect(await warningsOf(`${MANUAL_SWITCH}\nimport '${imported}'`, { NODE_OPTIONS: '' })).toEqual([
      expect.stringContaining(warning),
    ])
  })

  test('of nothing if it comes first, although the application has a Redis client', async () => {
    const source = `import 'ioredis'\n${MANUAL_SWITCH}\nawait import('./queues.cjs')`
    expect(await warningsOf(source, { NODE_OPTIONS: '' })).toEqual([])
  })
})
