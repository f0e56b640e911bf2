import { BrokerError, type GroupSettingsChange, LEASE_SETTINGS } from '@sluice/domain'
import { COMMAND_SCHEMAS, type CommandSchema } from './command-schemas.js'
import { natural, record, text } from './readers.js'

type Schemas = typeof COMMAND_SCHEMAS
type Kind = keyof Schemas

/** `at` is the proposer's time in milliseconds since the epoch, and `by` names the requester for the audit trail. */
export type CommandOf<Kinds extends Kind> = {
  [K in Kinds]: { readonly kind: K; readonly at: number; readonly by?: string } & ReturnType<
    Schemas[K]['read']
  >
}[Kinds]

export type MetadataCommand = CommandOf<Kind>
export type BrokerStateCommand = CommandOf<'set-broker-state' | 'remove-broker'>
export type PlanCommand = CommandOf<'start-plan' | 'step-plan' | 'cancel-plan'>
export type MoveReport = CommandOf<'move-done' | 'move-settled' | 'replica-dropped'>
export type MoveCommand = CommandOf<
  'move-replicas' | 'move-done' | 'move-settled' | 'cancel-move' | 'replica-dropped'
>

/** Adding a kind of command or an optional field does not change the version. */
const COMMAND_VERSION = 1
const SCHEMAS = new Map<unknown, CommandSchema<object>>(Object.entries(COMMAND_SCHEMAS))

export function encodeMetadataCommand(command: MetadataCommand): Uint8Array {
  return new TextEncoder().encode(JSON.stringify({ v: COMMAND_VERSION, ...command }))
}

/** @throws BrokerError INVALID_REQUEST; UNSUPPORTED_VERSION if a newer version wrote the command */
export function parseMetadataCommand(value: unknown): MetadataCommand {
  const fields = record(value, 'command')
  const { v: version, kind, at, by } = fields
  if ((version ?? COMMAND_VERSION) !== COMMAND_VERSION)
    throw new BrokerError(
      'UNSUPPORTED_VERSION',
      `the metadata command has an unsupported format; this version reads format ${COMMAND_VERSION}`,
      { field: 'v' },
    )
  const command = {
    kind,
    at: natural(at, 'at'),
    ...schemaOf(kind).read(fields, 'command'),
  } as MetadataCommand
  return by === undefined ? command : { ...command, by: text(by, 'by') }
}

/** Returns the feature level that a command requires. */
export function levelOf(command: MetadataCommand): number {
  return schemaOf(command.kind).levelOf(command)
}

function schemaOf(kind: unknown): CommandSchema<object> {
  const schema = SCHEMAS.get(kind)
  if (schema !== undefined) return schema
  throw new BrokerError(
    'UNSUPPORTED_VERSION',
    `this version does not support the metadata command kind ${String(kind).slice(0, 100)}`,
    { field: 'kind' },
  )
}

/** Returns the API name of a group setting in the command that this feature level introduced. */
export function settingAtLevel(command: MetadataCommand, level: number): string | undefined {
  const settings: GroupSettingsChange | undefined =
    'change' in command ? command.change : 'leases' in command ? command.leases : undefined
  return LEASE_SETTINGS.find((setting) => setting.level === level && settings?.[setting.key] !== undefined)
    ?.field
}
