import type { Sluice, WorkOptions } from '@sluice/client'
import { GROUP_SETTINGS } from '@sluice/domain'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { type CommandLog, commandLog } from '../command-log.js'
import { type GroupFilterFlag, groupFilterOf, groupFilterOption } from '../filter-option.js'
import { withGroupSettings, WORKER_SETTINGS } from '../group-settings.js'
import { interruption, type MessageContext } from '../message-context.js'
import { type MetricsFlags, serveMetrics, withMetricsOptions } from '../metrics-server.js'
import { countUpTo, parseDuration } from '../quantity.js'
import { remoteCommand, type RemoteFlags } from '../remote-command.js'
import { parseStart, startOf } from '../start-position.js'
import type { SettingFlags } from '../topic-flags.js'
import { type EndpointFlags, readEndpoint } from './endpoint.js'
import { type ExistingGroup, existingGroup, groupOptionsOf } from './forward-group.js'
import { Forwarder } from './forwarder.js'
import { PauseNotice } from './pause-notice.js'
import { counted } from '../../../terminal/amount-text.js'

interface ForwardFlags extends RemoteFlags, EndpointFlags, MetricsFlags, SettingFlags {
  readonly group?: string
  readonly concurrency: number
  readonly timeout: number
  readonly results?: true
  readonly order?: WorkOptions['order']
  readonly filter?: GroupFilterFlag
  readonly from?: WorkOptions['from']
}

/** The client library's hidden option for pausing a worker. */
const THROTTLE = Symbol.for('sluice.throttle')
const CONCURRENCY_MAX = 10_000
const PREFETCHED_MAX = 64
const TIMEOUT_MS = { default: 30_000, max: 86_400_000 } as const

export function addForwardCommand(program: Command, context: MessageContext): void {
  const command: Command = program
    .command('forward')
    .description('send each message of a topic to an HTTP endpoint, with retries, until it is stopped')
    .argument('<topic>')
    // Commander's errors quote the argument, so those that may contain secrets are parsed later.
    .option('--to <url>', 'URL of the endpoint (SLUICE_FORWARD_URL)', (url: string, earlier?: string) =>
      earlier === undefined
        ? url
        : command.error('error: pass --to once, and run a forwarder with its own --group for each endpoint'),
    )
    .option('--group <name>', 'consumer group to join or create (required)')
    .option('--concurrency <number>', 'maximum requests in flight', countUpTo(CONCURRENCY_MAX), 1)
    .addOption(
      new Option('--timeout <time>', 'time after which a request fails')
        .argParser(parseTimeout)
        .default(TIMEOUT_MS.default, '30s'),
    )
    .option(
      '--header <header>',
      'add an HTTP header, written as "Name: value"; can be repeated',
      (header: string, earlier: readonly string[] | undefined) => [...(earlier ?? []), header],
    )
    .option('--header-file <path>', 'file with one header on each line, for headers that contain secrets')
    .option('--unsigned', 'allow a URL that is not on loopback without a secret or an Authorization header')
    .option('--raw', "send only the message's value, instead of JSON with all its fields")
    .option(
      '--content-type <type>',
      'with --raw: media type of messages that name none, such as application/json',
    )
    .option('--use-env-proxy', 'reach the endpoint as HTTPS_PROXY, HTTP_PROXY and NO_PROXY specify')
    .option('--results', "store the JSON of a successful response as the job's result")
    .addOption(
      new Option('--order <order>', 'delivery order of the group (default: unchanged, or any)').choices(
        GROUP_SETTINGS.order.type.choices,
      ),
    )
    .addOption(groupFilterOption())
    .option(
      '--from <position>',
      'start position of a new group: earliest (default), latest, a time such as "5m ago", kafka, or group:NAME',
      (text) => parseFrom(text, context.clock.now()),
    )
  remoteCommand<ForwardFlags, [string]>(
    withMetricsOptions(withGroupSettings(command, WORKER_SETTINGS)),
    context,
    (sluice, flags, topic) => {
      if (flags.metricsPort === undefined && command.getOptionValueSource('metricsHost') === 'cli')
        throw new Error('--metrics-host needs --metrics-port')
      const { group } = flags
      if (group === undefined)
        throw new Error(
          "pass --group with a new name to forward every message, or --group workers to take jobs from the application's workers",
        )
      return forward(sluice, topic, { ...flags, group }, context)
    },
    { json: 'log JSON lines' },
  )
}

async function forward(
  sluice: Sluice,
  topic: string,
  flags: ForwardFlags & { readonly group: string },
  context: MessageContext,
): Promise<void> {
  const log = commandLog(context, flags)
  const { group, from } = flags
  const endpoint = readEndpoint(flags, context.env)
  const existing = await existingGroup(sluice, topic, group)
  const isTakeover = existing === undefined && typeof from === 'object' && 'group' in from
  const predecessor = isTakeover ? await existingGroup(sluice, topic, from.group) : undefined
  const forwarder = new Forwarder({
    topic,
    group,
    firstGroup: (existing ?? predecessor)?.firstName ?? group,
    pauseNotice: new PauseNotice({ sluice, topic, group, log }),
    endpoint,
    timeoutMs: flags.timeout,
    storesResults: flags.results === true,
    clock: context.clock,
    log,
  })
  // Everything that can fail comes before the worker, which creates the group.
  const stopMetrics = await serveMetrics(flags, () => Promise.resolve(forwarder.metrics()))
  try {
    const options = {
      ...workOptionsOf(flags, { existing, predecessor }, log),
      onError: (error: unknown) => forwarder.reportError(error),
      signal: interruption(context),
      [THROTTLE]: forwarder,
    }
    await sluice.work(topic, options, (message) => forwarder.forward(message))
  } finally {
    stopMetrics()
    forwarder.close()
  }
}

function workOptionsOf(
  flags: ForwardFlags,
  { existing, predecessor }: Readonly<Record<'existing' | 'predecessor', ExistingGroup | undefined>>,
  log: CommandLog,
): WorkOptions {
  const { group, concurrency, order, filter, from, results } = flags
  const isNew = existing === undefined
  const groupOrder = order ?? (existing ?? predecessor)?.order
  if (groupOrder === 'time' && concurrency > 1)
    throw new Error(
      'A group in time order needs --concurrency 1, because concurrent requests arrive in any order.',
    )
  // It is not an error, because a forwarder restarts with the same arguments.
  if (!isNew && from !== undefined)
    log('info', `Group ${group} exists, so it keeps its position despite --from.`)
  return {
    ...groupOptionsOf(flags, { isNew, predecessor }),
    group,
    concurrency,
    order,
    filter: groupFilterOf(filter),
    from,
    results,
    // In these orders, a worker would keep its prefetched messages during a pause.
    ...(groupOrder === 'time' || groupOrder === 'partition'
      ? { prefetch: false }
      : { aheadMax: PREFETCHED_MAX }),
    onSkipped: (partition, count) =>
      log(
        'error',
        `${counted(count, 'message')} of ${partition} ${count === 1 ? 'was deleted before it was' : 'were deleted before they were'} forwarded.`,
      ),
  }
}

function parseTimeout(text: string): number {
  const ms = parseDuration(text)
  if (ms >= 1 && ms <= TIMEOUT_MS.max) return ms
  throw new InvalidArgumentError('It must be from 1ms to 24h.')
}

function parseFrom(text: string, now: number): WorkOptions['from'] {
  const start = parseStart(text, now)
  if (start.kind !== 'offset') return startOf(start)
  throw new InvalidArgumentError('A group cannot start at an offset. Use earliest, latest or a time.')
}
