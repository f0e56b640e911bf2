import { rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { Sluice } from '@sluice/client'
import { messageOf, systemClock } from '@sluice/foundation'
import { makeTemporaryFolder } from '@sluice/postgres'
import { httpAddress } from '../address.js'
import { adminKeyOf } from '../admin-key.js'
import type { Cluster } from '../cluster.js'
import { dataPaths } from '../data-paths.js'
import { databaseOpener } from '../database-opener.js'
import { explainFailure } from '../failure-text.js'
import { ProcessStartError } from '../managed-process.js'
import { freePort } from '../ports.js'
import { installedScripts } from '../scripts.js'
import { type ClusterSettings, readSettings } from '../settings.js'
import { runCluster } from '../start-command.js'
import { Terminal } from '../terminal.js'
import { awaitDrained } from './drained.js'
import { type BrokerMessage, type DrainedRequest, START_ID } from './messages.js'

/** Another program may take a free port between its choice and its use. */
const PORT_ATTEMPTS_MAX = 3

const stopping = new AbortController()
const stop = (): void => stopping.abort(new Error('stopping'))
for (const event of ['disconnect', 'SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(event, stop)
if (!process.connected) stop()

const env = {
  SLUICE_CACHE_DIR: join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'sluice'),
  BROKER_DATABASE_MAY_BE_OFF: 'fsync,full_page_writes',
  SLUICE_STOP_TIMEOUT_MS: '1000',
  ...(process.env as Record<string, string>),
}
const terminal = new Terminal(process.stdout, systemClock, { colour: false })
let cluster: Cluster | undefined

try {
  await runIn(makeFolder())
} catch (error) {
  const message = explainFailure(error).join('\n')
  terminal.failure(message)
  await send({ kind: 'failed', id: START_ID, code: 'START_FAILED', message })
  process.exitCode = 1
}
process.exit()

function makeFolder(): string {
  const path = makeTemporaryFolder('test-broker')
  // Whatever else this process keeps in the temporary directory goes with the folder.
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
    if (settings.databaseUrls.length > 0)
      throw new Error(
        'A test broker runs its own PostgreSQL. Remove DATABASE_URL and SLUICE_DATABASE_URLS from env.',
      )
    try {
      return await run(settings)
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
  process.on('message', ({ id, ...request }: DrainedRequest) => {
    void awaitDrained(sluice, request).then(
      () => send({ kind: 'done', id, value: '' }),
      (error: unknown) => send({ kind: 'failed', id, code: 'NOT_DRAINED', message: messageOf(error) }),
    )
  })
  void send({ kind: 'done', id: START_ID, value: url })
}

/** Resolves when the message is written, or cannot be because the parent is gone. */
function send(message: BrokerMessage): Promise<unknown> {
  return new Promise((resolve) => process.send?.(message, undefined, undefined, resolve))
}
