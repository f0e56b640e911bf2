/** Runs before each of BullMQ's test files, with the checkout as the working directory. */
import { Socket } from 'node:net'
import { resolve } from 'node:path'
import { sluiceBackend, topicOf } from '../../libs/bullmq/dist/index.js'
import { Sluice } from '../../libs/client/dist/index.js'
import NoRedis from './no-redis.js'

const url = new URL(process.env.SLUICE_URL)
const rejecting = (what) => () => {
  throw new Error(`This test needs ${what}.`)
}

// No test may reach a Redis server that happens to run on this machine.
const { connect } = Socket.prototype
Socket.prototype.connect = function (...args) {
  const [{ host, port }] = args.flat()
  if (`${host}:${port}` !== url.host) rejecting('Redis')()
  return connect.apply(this, args)
}

const { setDefaultBackendFactory } = await import(resolve('src/utils/create-backend.ts'))
const { setConnectionFactory } = await import(resolve('tests/utils/connection-factory.ts'))
const { Worker, QueueEvents, Queue } = await import(resolve('src/classes/index.ts'))
const sluice = new Sluice(url)
const factory = sluiceBackend(sluice)
const redisOnly = { get: rejecting('Redis') }
setDefaultBackendFactory((...args) =>
  Object.defineProperties(factory(...args), {
    client: redisOnly,
    connection: redisOnly,
    blockingClient: redisOnly,
    blockingConnection: redisOnly,
  }),
)
setConnectionFactory(() => new NoRedis())

// Leftover workers and thousands of topics would slow down the later tests.
const opened = []
for (const { prototype } of [Worker, QueueEvents, Queue]) {
  const { createBackend } = prototype
  prototype.createBackend = function () {
    createBackend.call(this)
    opened.push(this)
  }
}
globalThis.afterEach(async () => {
  const objects = opened.splice(0)
  await Promise.allSettled(objects.filter(({ closing }) => !closing).map((object) => object.close(true)))
  // Another test may use a fixed name again.
  const unique = objects.filter(({ name }) => /[\da-f-]{36}/.test(name))
  for (const topic of new Set(unique.map(({ name, opts }) => topicOf(name, opts.prefix))))
    await Promise.allSettled(
      ['', '.dead', '.bullmq-notes', '.bullmq-events'].map((suffix) =>
        sluice.request('DELETE', `/topics/${topic}${suffix}`),
      ),
    )
})
