import type { Clock } from '@sluice/foundation'
import type { Command } from 'commander'
import type { Terminal } from '../../terminal/terminal.js'
import { parseDuration, parseWhole } from './quantity.js'
import { printRows, remoteCommand, type RemoteContext } from './remote-command.js'

/** A key in an answer of the API. */
interface AccessKey {
  readonly key_id: string
  readonly name: string | null
  readonly scopes: readonly string[]
  readonly created_at: string
  readonly expires_at: string | null
  readonly calls_per_second: number | null
}

interface CreateFlags {
  readonly name?: string
  readonly expires?: number
  readonly rate?: number
  readonly burst?: number
}

/** @param context.notes standard error: standard output is for the key alone, so that a file can take it */
export function addKeyCommands(
  program: Command,
  context: RemoteContext & { readonly clock: Clock; readonly notes: Terminal },
): void {
  const key = program.command('key').description('makes, lists and revokes access keys')
  const { say, notes, clock } = context

  const create = key
    .command('create')
    .description('makes an access key and prints it, this once')
    .argument('<scopes...>', "what it allows, such as 'publish:orders.*', 'consume:*', 'admin:*' or view")
    .option('--name <text>', 'who or what has it')
    .option('--expires <time>', 'how long it is valid, such as 12h or 90d (for ever)', parseDuration)
    .option('--rate <calls>', 'calls a second that its clients may make (no limit)', parseWhole)
    .option('--burst <calls>', 'calls at once after a pause (as many as a second)', parseWhole)
  remoteCommand<CreateFlags, [string[]]>(create, context, async (sluice, flags, scopes) => {
    const { name, expires, rate, burst } = flags
    const expiresAt = expires === undefined ? undefined : clock.now() + expires
    const body = { scopes, name, expires_at: expiresAt, calls_per_second: rate, burst }
    const answer = await sluice.request('POST', '/access-keys', body)
    say(flags.json === true ? JSON.stringify(answer, null, 2) : String(answer['key']))
    notes.plain(`Access key ${String(answer['key_id'])} is made. Its text is not shown again.`)
  })

  const list = key.command('list').description('lists all access keys, without their secrets')
  remoteCommand(list, context, async (sluice, flags) => {
    const answer = await sluice.request('GET', '/access-keys')
    const rows = (answer['access_keys'] as readonly AccessKey[]).map((one) => [
      one.key_id,
      one.name ?? '',
      one.scopes.join(' '),
      one.created_at,
      one.expires_at ?? 'never',
      one.calls_per_second === null ? '' : `${one.calls_per_second}/s`,
    ])
    printRows(context, flags, {
      rows: [['key', 'name', 'allows', 'made', 'expires', 'calls'], ...rows],
      answer,
    })
  })

  const revoke = key.command('revoke').description('makes an access key invalid').argument('<id>')
  remoteCommand<object, [string]>(revoke, context, async (sluice, flags, id) => {
    const answer = await sluice.request('DELETE', `/access-keys/${encodeURIComponent(id)}`)
    say(flags.json === true ? JSON.stringify(answer, null, 2) : `Access key ${id} is revoked.`)
  })
}
