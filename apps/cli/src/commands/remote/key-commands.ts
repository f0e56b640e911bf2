import { fchmodSync, fstatSync } from 'node:fs'
import type { Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { type Clock, messageOf } from '@sluice/foundation'
import { Argument, type Command } from 'commander'
import type { Terminal } from '../../terminal/terminal.js'
import { table } from '../../terminal/text-table.js'
import { parseDuration, parseWhole } from './quantity.js'
import { printRows, remoteCommand, type RemoteContext } from './remote-command.js'
import { nextTickOf } from './schedule-table.js'

type AccessKey = ResponseOf<'listAccessKeys'>['access_keys'][number]

interface CreateFlags {
  readonly name?: string
  readonly expires?: number
  readonly rate?: number
  readonly burst?: number
}

type KeySchedules = Partial<ResponseOf<'listKeySchedules'>>

/**
 * @param context.notes writes to standard error; standard output gets only the key, so that it can be redirected to a
 * file
 */
export function addKeyCommands(
  program: Command,
  context: RemoteContext & {
    readonly clock: Clock
    readonly notes: Terminal
    readonly process: NodeJS.Process
  },
): void {
  const key = program.command('key').description('create, list and revoke access keys (API keys)')
  const { say, notes, clock } = context

  const create = key
    .command('create')
    .description('create an access key and print it; the key cannot be shown again')
    .argument(
      '<scopes...>',
      "permissions of the key, such as 'publish:orders.*', 'consume:*', 'transact:billing-*', 'admin:*' or view",
    )
    .option('--name <text>', 'name of the person or service that uses the key')
    .option('--expires <time>', 'lifetime of the key, such as 12h or 90d (default: no expiry)', parseDuration)
    .option('--rate <requests>', 'rate limit in requests per second (default: no limit)', parseWhole)
    .option('--burst <requests>', 'burst size of the rate limit (default: the value of --rate)', parseWhole)
  remoteCommand<CreateFlags, [string[]]>(create, context, async (sluice, flags, scopes) => {
    const { name, expires, rate, burst } = flags
    const expiresAt = expires === undefined ? undefined : clock.now() + expires
    const body = { scopes, name, expires_at: expiresAt, calls_per_second: rate, burst }
    restrictIfFile(context.process.stdout)
    const response = await sluice.request('POST', '/access-keys', body)
    say(flags.json === true ? JSON.stringify(response, null, 2) : String(response['key']))
    notes.plain(`Created access key ${String(response['key_id'])}. Store it now: it cannot be shown again.`)
  })

  const list = key.command('list').description('list all access keys, without their secrets')
  remoteCommand(list, context, async (sluice, flags) => {
    const response = await listKeys(sluice)
    const rows = (response['access_keys'] as readonly AccessKey[]).map((one) => [
      one.key_id,
      one.name ?? '',
      one.scopes.join(' '),
      one.created_at,
      one.expires_at ?? 'never',
      one.calls_per_second === null ? '' : `${one.calls_per_second}/s`,
    ])
    printRows(context, flags, {
      rows: [['key', 'name', 'scopes', 'created', 'expires', 'rate limit'], ...rows],
      response,
    })
  })

  const revoke = key
    .command('revoke')
    .description('revoke an access key, abort its open Kafka transactions, and list its schedules')
    .argument('<id>')
  remoteCommand<object, [string]>(revoke, context, async (sluice, flags, id) => {
    const revoked = await sluice.request('DELETE', `/access-keys/${encodeURIComponent(id)}`)
    const response = await readKeySchedules(sluice, id, revoked).catch((error: unknown) => {
      notes.notice(`The list of the key's schedules is incomplete: ${messageOf(error)}`)
      return revoked
    })
    if (flags.json === true) {
      say(JSON.stringify(response, null, 2))
      return
    }
    say(`Access key ${id} is revoked. Any Kafka transaction that it has open will be aborted.`)
    const lines = keyScheduleLines(response)
    if (lines.length > 0)
      say('Its schedules keep publishing until you delete them with "sluice schedule delete":')
    for (const line of lines) say(line)
  })

  const schedules = key
    .command('schedules')
    .description('list the schedules that were set with an access key, even a revoked one')
    .argument('<id>')
  remoteCommand<object, [string]>(schedules, context, async (sluice, flags, id) => {
    const response = await readKeySchedules(sluice, id)
    if (flags.json === true) say(JSON.stringify(response, null, 2))
    else say(keyScheduleLines(response).join('\n') || `No schedule is recorded for access key ${id}.`)
    if (response.unavailable_topics !== undefined) throw new Error('the list is incomplete; retry later')
  })

  addTransactScopeCommand(key, context)
}

function addTransactScopeCommand(key: Command, context: RemoteContext): void {
  const command = key
    .command('transact-scope')
    .description('show or change whether Kafka transactions need the scope transact')
    .addArgument(new Argument('[mode]', 'the new mode').choices(['required', 'optional']))
  remoteCommand<object, [string | undefined]>(command, context, async (sluice, flags, mode) => {
    if (mode !== undefined)
      await sluice.request('PATCH', '/settings', { require_transact_scope: mode === 'required' })
    const isRequired = (await sluice.request('GET', '/settings'))['require_transact_scope'] === true
    const text = isRequired
      ? 'The scope transact is required for Kafka transactions. A key without it cannot end those that it has open; "sluice transaction list" shows them.'
      : 'The scope transact is optional: any key with the scope publish may open Kafka transactions.'
    context.say(flags.json === true ? JSON.stringify({ require_transact_scope: isRequired }, null, 2) : text)
  })
}

/** Joins the pages of the key list, which can exceed one response. */
async function listKeys(sluice: Sluice): Promise<Record<string, unknown>> {
  const pages: unknown[] = []
  for (let after = ''; ;) {
    const { next_after: next, ...page } = await sluice.request('GET', `/access-keys?limit=1000${after}`)
    pages.push(page['access_keys'])
    if (typeof next !== 'string') return { ...page, access_keys: pages.flat() }
    after = `&after=${encodeURIComponent(next)}`
  }
}

/** Joins the pages of an access key's schedules. @param first the response to the key's revocation */
async function readKeySchedules(sluice: Sluice, id: string, first?: KeySchedules): Promise<KeySchedules> {
  const path = `/access-keys/${encodeURIComponent(id)}/schedules`
  const pages: KeySchedules[] = [first ?? (await sluice.request('GET', path))]
  const { next: second, ...response } = pages[0]!
  if (second === undefined) return response
  for (let next: string | undefined = second; next !== undefined; next = pages.at(-1)!.next)
    pages.push(await sluice.request('GET', `${path}?after=${encodeURIComponent(next)}`))
  const unavailable = pages.flatMap((page) => page.unavailable_topics ?? [])
  return {
    ...response,
    schedules: pages.flatMap((page) => page.schedules ?? []),
    ...(unavailable.length > 0 && { unavailable_topics: unavailable }),
  }
}

function keyScheduleLines({ schedules = [], unavailable_topics = [] }: KeySchedules): readonly string[] {
  const rows = schedules.map((one) => [one.topic, one.schedule_id, one.cron, one.time_zone, nextTickOf(one)])
  return [
    ...(rows.length === 0 ? [] : table([['topic', 'id', 'cron', 'time zone', 'next tick'], ...rows])),
    ...unavailable_topics.map((topic) => `The schedules of topic ${topic} are unavailable.`),
  ]
}

/** A shell creates the file of a redirection with its umask, which usually lets every user read it. */
function restrictIfFile({ fd }: { readonly fd?: number }): void {
  if (fd === undefined) return
  const stats = fstatSync(fd)
  if (!stats.isFile() || (stats.mode & 0o077) === 0) return
  try {
    fchmodSync(fd, 0o600)
  } catch (cause) {
    throw new Error(
      `no key was created, because other users could read the output file (${messageOf(cause)}): redirect it to a file of your own`,
      { cause },
    )
  }
}
