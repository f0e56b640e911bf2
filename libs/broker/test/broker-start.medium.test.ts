import { randomBytes } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises'
import { type AddressInfo, createServer } from 'node:net'
import os from 'node:os'
import path from 'node:path'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { messageOf } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { pino } from 'pino'
import { Broker } from '../src/broker.js'
import { readBrokerConfig } from '../src/config.js'

const logger = pino({ level: 'silent' })
const hooks = {
  onFatal: (error: Error): void => {
    throw error
  },
}

let directory: string
let env: Record<string, string>

beforeEach(async () => {
  directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-broker-'))
  const database = new URL(process.env['SLUICE_TEST_POSTGRES_URL'] ?? '')
  database.pathname = `/start_${randomBytes(6).toString('hex')}`
  env = {
    BROKER_PORT: '0',
    BROKER_DATA_DIR: directory,
    BROKER_DATABASE_URL: database.href,
    // The test server trades crash safety for speed.
    BROKER_DATABASE_MAY_BE_OFF: 'fsync,full_page_writes',
  }
})

afterEach(() => rm(directory, { recursive: true, force: true }))

/** A bootstrap member whose only peer is not running. */
function lonelyBootstrapMember(otherPort: number): Record<string, string> {
  return {
    ...env,
    SLUICE_CLUSTER_ID: 'c'.repeat(32),
    BROKER_ID: '1',
    SLUICE_BOOTSTRAP_BROKERS: `1=127.0.0.1:1,2=127.0.0.1:${otherPort}`,
  }
}

/** Returns a local port on which nothing listens. */
async function closedPort(): Promise<number> {
  const server = createServer()
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  const { port } = server.address() as AddressInfo
  await new Promise((resolve) => server.close(resolve))
  return port
}

async function identity(): Promise<Record<string, unknown>> {
  return JSON.parse(await readFile(path.join(directory, 'node.json'), 'utf8')) as Record<string, unknown>
}

test('a bootstrap member that waits for its peers can be stopped, and added to a cluster instead', async () => {
  const stop = new AbortController()
  const starting = Broker.start(
    readBrokerConfig(lonelyBootstrapMember(await closedPort())),
    logger,
    hooks,
    stop.signal,
  )
  const outcome = starting.then(() => 'started', messageOf)
  await eventually(async () => expect(await identity()).toMatchObject({ starts: 1, isPlaced: false }), 20_000)
  stop.abort(new Error('told to stop'))
  expect(await outcome).toBe('told to stop')

  const broker = await Broker.start(readBrokerConfig(env), logger, hooks)
  try {
    const status = (await (await fetch(`http://127.0.0.1:${broker.port}/status`)).json()) as object
    expect(status).toMatchObject({ state: 'waiting', clusterId: '', brokerId: null })
  } finally {
    await broker.stop()
  }
})

test('the only broker rejects an emptied, truncated or missing log segment, and starts once it is back', async () => {
  const config = readBrokerConfig({ ...lonelyBootstrapMember(1), SLUICE_BOOTSTRAP_BROKERS: '1=127.0.0.1:1' })
  const run = async (): Promise<void> => {
    const broker = await Broker.start(config, logger, hooks, AbortSignal.timeout(20_000))
    await eventually(
      async () => expect((await fetch(`http://127.0.0.1:${broker.port}/health/ready`)).status).toBe(200),
      20_000,
    ).finally(() => broker.stop())
  }
  await run()
  const names = await readdir(path.join(directory, 'log'))
  const segment = path.join(
    directory,
    'log',
    names.find((name) => name.endsWith('.seg'))!,
  )
  const bytes = await readFile(segment)
  const usedBytes = bytes.findLastIndex((byte) => byte !== 0)

  for (const damage of [
    () => truncate(segment, usedBytes >> 1),
    () => truncate(segment),
    () => rm(segment),
  ]) {
    await damage()
    await expect(run()).rejects.toThrow(/no other broker to recover it from.*sluice restore/)
  }

  await writeFile(segment, bytes)
  await run()
})
