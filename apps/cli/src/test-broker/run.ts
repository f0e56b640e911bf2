import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { DATABASE_SCHEMA, Sluice, SluiceError } from '@sluice/client'
import { freePort, messageOf, systemClock, unreachable, nameMistake } from '@sluice/foundation'
import { settingNames } from '@sluice/service'
import { makeTemporaryFolder } from '@sluice/postgres'
import { httpAddress } from '../supervisor/address.js'
import { adminKeyOf } from '../data-directory/admin-key.js'
import type { Cluster } from '../supervisor/cluster.js'
import { readClusterFile } from '../data-directory/cluster-file.js'
import { dataPaths } from '../data-directory/data-paths.js'
import { databaseOpener } from '../supervisor/database-opener.js'
import { unknownSetting } from '../settings/env-file.js'
import { explainFailure } from '../terminal/failure-text.js'
import { kafkaBrokers } from '../supervisor/kafka-listener.js'
import { ProcessStartError } from '../supervisor/managed-process.js'
import { listenRejection } from '../supervisor/ports.js'
import { portProblem } from '../supervisor/public-port.js'
import { installedScripts } from '../supervisor/scripts.js'
import { type ClusterSettings, readSettings } from '../settings/settings.js'
import { runCluster } from '../commands/start-command.js'
import { Terminal } from '../terminal/terminal.js'
import { awaitDrained } from './drained.js'
import { type BrokerMessage, type BrokerRequest, type BrokerResult, START_ID } from './messages.js'
import { relayRows } from './staged-outbox.js'

/** Another program may take a free port between choosing and binding it. */
const PORT_ATTEMPTS_MAX = 3
const NOT_FOR_TESTS = ['DATABASE_URL', 'SLUICE_DATABASE_URLS', 'SLUICE_DATA_DIR']

const stopping = new AbortController()
const stop = (): void => stopping.abort(new Error('stopping'))
for (const event of ['disconnect', 'SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(event, stop)
if (!process.connected) stop()

const env = {
  SLUICE_CACHE_DIR: defaultCacheDirectory(),
  BROKER_DATABASE_MAY_BE_OFF: 'fsync,full_page_writes',
  SLUICE_KAFKA_PORT: '0',
  SLUICE_STOP_TIMEOUT_MS: '1000',
  ...(process.env as Record<string, string>),
}
const terminal = new Terminal(process.stdout, systemClock, { colour: false })
let cluster: Cluster | undefined

try {
  checkSettingNames()
  await runIn(createFolder())
} catch (error) {
  const message = explainFailure(error).join('\n')
  terminal.failure(message)
  await send({ kind: 'failed', id: START_ID, code: 'START_FAILED', message })
  process.exitCode = 1
}
process.exit()

/** Returns an empty string, which disables the cache, if the user has no home directory. */
function defaultCacheDirectory(): string {
  const { XDG_CACHE_HOME: cache = '', HOME: home = '' } = process.env
  if (cache !== '') return join(cache, 'sluice')
  return home === '' ? '' : join(home, '.cache/sluice')
}

/** @throws Error for a setting that would have no effect, or would leave data behind */
function checkSettingNames(): void {
  const names = settingNames()
  for (const name of Object.keys(env)) {
    if (NOT_FOR_TESTS.includes(name))
      throw new Error(`A test broker has its own PostgreSQL and its own folder. Remove ${name} from env.`)
    const mistake = nameMistake(name, names) ?? unknownSetting(name, names)
    if (mistake !== undefined) throw new Error(mistake)
  }
}

function createFolder(): string {
  const path = makeTemporaryFolder('test-broker')
  // Other temporary files of this process are then deleted together with the folder.
  process.env['TMPDIR'] = path
  process.once('exit', () => {
    cluster?.killAll()
    rmSync(path, { recursive: true, force: true, maxRetries: 5 })
  })
  void send({ kind: 'folder', path })
  return path
}

async function runIn(dataDir: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const settings = readSettings(
      { SLUICE_PORT: String(await freePort()), ...env },
      { single: true, dataDir },
    )
    const { host, port } = settings
    const rejection = await listenRejection(host, port)
    if (rejection !== undefined)
      throw new Error(portProblem(rejection, host, port, 'leave out `port` to get a free one'))
    try {
      await run(settings)
      return
    } catch (error) {
      if (!(error instanceof ProcessStartError && error.portTaken) || attempt === PORT_ATTEMPTS_MAX)
        throw error
    }
  }
}

function run(settings: ClusterSettings): Promise<void> {
  return runCluster(
    {
      settings,
      scripts: installedScripts(),
      baseEnv: env,
      avoidsUsualPorts: true,
      openDatabases: databaseOpener(settings, terminal, systemClock, { durable: false }),
      onReady: () => serve(settings),
      terminal,
      clock: systemClock,
    },
    stopping.signal,
    (started) => (cluster = started),
  )
}

function serve({ host, port, dataDirectory }: ClusterSettings): void {
  const url = httpAddress(host, port)
  const key = adminKeyOf(dataPaths(dataDirectory), env)
  const sluice = new Sluice(url, key === undefined ? {} : { key })
  stopping.signal.addEventListener('abort', () => void sluice.close())
  const respond = async (request: BrokerRequest): Promise<BrokerResult> => {
    switch (request.kind) {
      case 'drained':
        await awaitDrained(sluice, request)
        return undefined
      case 'relay': {
        const postgresUrl = readClusterFile(dataPaths(dataDirectory).clusterFile)!.postgresUrl!
        await relayRows(request.rows, { postgresUrl, url, key })
        return undefined
      }
      case 'schema':
        return DATABASE_SCHEMA
      default:
        return unreachable(request)
    }
  }
  process.on('message', (request: BrokerRequest & { readonly id: number }) => {
    const { id } = request
    void respond(request).then(
      (result) => send({ kind: 'done', id, result }),
      (error: unknown) => send({ kind: 'failed', id, code: 'NOT_DRAINED', message: messageOf(error) }),
    )
  })
  const addresses = { url, kafkaBrokers: kafkaBrokers(cluster?.entries() ?? []) }
  void disableBackoff(sluice).then(
    () => send({ kind: 'done', id: START_ID, result: addresses }),
    (error: unknown) =>
      send({ kind: 'failed', id: START_ID, code: 'START_FAILED', message: messageOf(error) }),
  )
}

/** With the default backoff, a test would wait for minutes until a job has failed. */
async function disableBackoff(sluice: Sluice): Promise<void> {
  try {
    await sluice.request('PATCH', '/settings', { default_retry: { retry_delay_ms: 0 } })
  } catch (error) {
    // A broker that accepts only tokens has no admin key.
    if (!(error instanceof SluiceError && error.code === 'UNAUTHENTICATED')) throw error
  }
}

/**
 * Sends a message to the parent. Resolves when it is written, or when the write fails because the parent has exited.
 */
function send(message: BrokerMessage): Promise<unknown> {
  return new Promise((resolve) => process.send?.(message, undefined, undefined, resolve))
}
