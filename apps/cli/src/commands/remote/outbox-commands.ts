import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { DATABASE_SCHEMA, type Outbox, type Sluice, SluiceError } from '@sluice/client'
import { messageOf, networkReason } from '@sluice/foundation'
import { type Command, InvalidArgumentError, Option } from 'commander'
import pg from 'pg'
import { printable } from '../../terminal/printable.js'
import { interruption, type MessageContext } from './message-context.js'
import { remoteCommand } from './remote-command.js'

interface RelayFlags {
  readonly databaseUrl: string
  readonly topic?: readonly string[]
  readonly metricsPort?: number
  readonly metricsHost: string
  readonly json?: true
}

/** A query that takes longer fails and is retried, so that a dead connection cannot stop the relay. */
const QUERY_TIMEOUT_MS = 60_000

/** Adds the commands that print the outbox schema and run its relay. */
export function addOutboxCommands(program: Command, context: MessageContext): void {
  program
    .command('outbox')
    .description("set up the outbox and the inbox in an application's database")
    .command('sql')
    .description('print the SQL that creates or upgrades the schema "sluice", for your migrations')
    .action(() => context.say(DATABASE_SCHEMA.trimEnd()))

  const relay = program
    .command('relay')
    .description("publish the committed messages of an application's outbox table, until it is stopped")
    .addOption(
      new Option(
        '--database-url <url>',
        "URL of the application's database; put the password in PGPASSWORD, or the URL in the variable",
      )
        .env('OUTBOX_DATABASE_URL')
        .makeOptionMandatory(),
    )
    .option('--outbox <name>', 'relay this named outbox (default: the outbox without a name)')
    .option(
      '--topic <name>',
      'relay only this topic; can be repeated (default: all topics)',
      (name: string, earlier: readonly string[] | undefined) => [...(earlier ?? []), name],
    )
    .option('--metrics-port <port>', 'serve Prometheus metrics at /metrics on this port', parsePort)
    .option('--metrics-host <address>', 'address on which the metrics are served', '127.0.0.1')
  remoteCommand<RelayFlags>(relay, context, (sluice, flags) => runRelay(sluice, flags, context), {
    json: 'log JSON lines',
  })
}

async function runRelay(sluice: Sluice, flags: RelayFlags, context: MessageContext): Promise<void> {
  if (!/^postgres(ql)?:\/\//.test(flags.databaseUrl))
    throw new Error('--database-url must be a URL such as postgres://user@host/database')
  const log = (level: 'info' | 'error', text: string): void => {
    if (flags.json === true) context.say(JSON.stringify({ level, time: context.clock.now(), msg: text }))
    else if (level === 'info') context.say(text)
    else context.notes.notice(printable(text))
  }
  const signal = interruption(context)
  const timeouts = { connectionTimeoutMillis: 10_000, query_timeout: QUERY_TIMEOUT_MS }
  const pool = new pg.Pool({
    connectionString: flags.databaseUrl,
    application_name: 'sluice relay',
    max: 4,
    ...timeouts,
  })
  // The pool replaces an idle connection that breaks.
  pool.on('error', () => undefined)
  const outbox = sluice.outbox(pool, {
    topics: flags.topic,
    onError: (error) =>
      log('error', error instanceof SluiceError ? `${error.code}: ${error.message}` : networkReason(error)),
  })
  let server: Server | undefined
  try {
    await outbox.start()
    if (flags.metricsPort !== undefined) {
      server = metricsServer(outbox).listen(flags.metricsPort, flags.metricsHost)
      await once(server, 'listening')
    }
    log('info', 'The relay is running.')
    if (!signal.aborted) await once(signal, 'abort')
  } finally {
    server?.close().closeAllConnections()
    await outbox.stop()
    await pool.end()
  }
}

function metricsServer(outbox: Outbox): Server {
  return createServer((request, response) => {
    const respond = (status: number, text: string): void =>
      void response.writeHead(status, { 'content-type': 'text/plain; version=0.0.4' }).end(text)
    if (request.url?.split('?')[0] !== '/metrics') respond(404, 'The metrics are at /metrics.\n')
    else
      outbox.metrics().then(
        (text) => respond(200, text),
        (error: unknown) => respond(503, `${messageOf(error)}\n`),
      )
  })
}

function parsePort(text: string): number {
  if (/^[1-9][0-9]{0,4}$/.test(text) && Number(text) <= 65_535) return Number(text)
  throw new InvalidArgumentError('It must be a port from 1 to 65535.')
}
