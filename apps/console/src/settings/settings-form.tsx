import { useState } from 'preact/hooks'
import { ApiFailure } from '../api.js'
import { Confirmation } from '../parts/confirmation.js'

/** One editable setting. Its value is edited as a string, which is empty if the setting has no value. */
export interface Setting<Source> {
  readonly field: string
  readonly label: string
  readonly read: (source: Source) => string | number | boolean | undefined
  /** The allowed values. Without them, the setting is a number, unless `isText` is set. */
  readonly choices?: readonly string[]
  readonly isText?: boolean
  /** What an empty value means. If absent, a value cannot be removed. */
  readonly unset?: string
  readonly format?: (value: number) => string
  /** The consequence of a change that the user must know before confirming it. */
  readonly warning?: string
}

interface SettingsParts<Source> {
  readonly subject: string
  readonly settings: readonly Setting<Source>[]
  readonly source: Source
  /** Sends the changed settings by field name, with `null` for a removed value, and returns the new state. */
  readonly save: (changes: Readonly<Record<string, string | null>>) => Promise<Source>
}

interface Change<Source> {
  readonly setting: Setting<Source>
  readonly from: string
  readonly to: string
}

/** Edits settings. It sends only those that the user changed, so it does not undo concurrent changes of the others. */
export function SettingsForm<Source>({ subject, settings, source, save }: SettingsParts<Source>) {
  const [edits, setEdits] = useState<Readonly<Record<string, string>>>({})
  const [asked, setAsked] = useState<readonly Change<Source>[]>()
  const changes = settings.flatMap((setting) => {
    const [from, to] = [textOf(setting, source), edits[setting.field]]
    return to === undefined || to === from ? [] : [{ setting, from, to }]
  })
  const run = async (confirmed: readonly Change<Source>[]): Promise<string> => {
    const saved = await save(
      Object.fromEntries(confirmed.map(({ setting, to }) => [setting.field, to === '' ? null : to])),
    )
    setEdits({})
    checkSaved(confirmed, saved)
    return `Saved the settings of ${subject}.`
  }
  return (
    <>
      <form
        class="settings"
        aria-label={`Settings of ${subject}`}
        onSubmit={(event) => {
          event.preventDefault()
          setAsked(changes)
        }}
      >
        {settings.map((setting) => (
          <Field
            key={setting.field}
            setting={setting}
            saved={textOf(setting, source)}
            edited={edits[setting.field]}
            onEdit={(value) => setEdits({ ...edits, [setting.field]: value })}
          />
        ))}
        <div class="toolbar">
          <button class="main" disabled={changes.length === 0}>
            Save
          </button>
          <button type="button" disabled={changes.length === 0} onClick={() => setEdits({})}>
            Reset
          </button>
        </div>
      </form>
      {asked && (
        <Confirmation
          label="Save"
          question={<Changes subject={subject} changes={asked} />}
          run={() => run(asked)}
          onClose={() => setAsked(undefined)}
        />
      )}
    </>
  )
}

interface FieldParts<Source> {
  readonly setting: Setting<Source>
  readonly saved: string
  readonly edited: string | undefined
  readonly onEdit: (value: string) => void
}

function Field<Source>({ setting, saved, edited: value = saved, onEdit }: FieldParts<Source>) {
  const { label, choices, isText = false, unset, format } = setting
  return (
    <label>
      {label}
      {choices === undefined ? (
        <input
          value={value}
          placeholder={unset}
          required={unset === undefined && saved !== ''}
          {...(isText
            ? {}
            : { inputMode: 'decimal', pattern: '[0-9]+(\\.[0-9]+)?', title: 'A number without a unit' })}
          onInput={(event) => onEdit(event.currentTarget.value.trim())}
        />
      ) : (
        <select value={value} onChange={(event) => onEdit(event.currentTarget.value)}>
          {choices.map((choice) => (
            <option key={choice}>{choice}</option>
          ))}
        </select>
      )}
      <small>{Number(value) > 0 && format?.(Number(value))}</small>
    </label>
  )
}

function Changes<Source>({
  subject,
  changes,
}: {
  readonly subject: string
  readonly changes: readonly Change<Source>[]
}) {
  const warnings = new Set(changes.flatMap(({ setting }) => setting.warning ?? []))
  return (
    <>
      <p>
        Change the settings of <strong>{subject}</strong>?
      </p>
      <ul>
        {changes.map(({ setting, from, to }) => (
          <li key={setting.field}>
            {setting.label}: from {shown(setting, from)} to <strong>{shown(setting, to)}</strong>
          </li>
        ))}
      </ul>
      {warnings.size > 0 && <p>{[...warnings].join(' ')}</p>}
    </>
  )
}

/** @throws ApiFailure if the cluster accepted the request, but a setting does not have the requested value */
function checkSaved<Source>(changes: readonly Change<Source>[], saved: Source): void {
  const differences = changes.flatMap(({ setting, to }) => {
    const now = textOf(setting, saved)
    // 1.50 is saved as 1.5, and a limit of 0 as no limit.
    if (now === to || (setting.isText !== true && Number(now) === Number(to))) return []
    return `${setting.label} is ${shown(setting, now)}, not ${shown(setting, to)}.`
  })
  if (differences.length > 0)
    throw new ApiFailure('NOT_APPLIED', `Not every change was applied. ${differences.join(' ')}`)
}

function textOf<Source>({ read }: Setting<Source>, source: Source): string {
  return String(read(source) ?? '')
}

function shown<Source>({ unset = 'not set', format }: Setting<Source>, value: string): string {
  if (value === '') return unset
  return format === undefined ? value : `${value} (${format(Number(value))})`
}
