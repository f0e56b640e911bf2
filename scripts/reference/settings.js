/**
 * Generates the settings reference from `.env.example`, whose blocks are separated by blank lines. A block is a section
 * heading, a note, or one setting: its description, an optional "Default:" line, and `#NAME=value`.
 */
import { readFileSync } from 'node:fs'

const HEADING = ['| Setting | Default | Description |', '| --- | --- | --- |']
/** The settings that the page shows first, in addition to their own sections. */
const PRODUCTION = [
  'SLUICE_MACHINE_ADDRESS',
  'SLUICE_JOIN',
  'SLUICE_JOIN_TOKEN_FILE',
  'SLUICE_DATA_DIR',
  'SLUICE_HOST',
  'SLUICE_PORT',
  'SLUICE_ADMIN_KEY_FILE',
  'SLUICE_CLUSTER_SECRET_FILE',
  'SLUICE_TLS_CERT_FILE',
  'SLUICE_TLS_KEY_FILE',
  'SLUICE_TLS_CA_FILE',
  'DATABASE_URL',
]

export default async () => {
  const example = readFileSync(new URL('../../.env.example', import.meta.url), 'utf8')
  const [, ...sections] = example.split(/^# --- /m)
  const page = [
    '# Settings',
    'Settings are environment variables. `sluice`, `npm start` and `docker compose` also read them from a `.env` file in the ' +
      'working directory, for which [`.env.example`](../../.env.example) is a template. A [CLI flag](cli.md) overrides the ' +
      'environment, and the environment overrides the file. An empty variable counts as unset. Sizes are in bytes and times ' +
      'in milliseconds. In a project that has installed the package, only names that begin with `SLUICE_` are read from the file.',
    "A near miss of a setting's name is an error. So are a line of the file that names a setting but is not `NAME=value`, " +
      'typographic quotes around a value, and a quote that is not closed. Save the file as UTF-8, or as UTF-16 with a byte-order mark. `sluice start` and `sluice run` reject an encrypted file, a broken link, and a malformed line of 32 or more characters. The CLI rejects an unresolved value, such as `${NAME}`.',
    ...productionSection(example),
    ...sections.flatMap(section),
  ]
  return { 'docs/reference/settings.md': page.join('\n\n') }
}

function productionSection(example) {
  const blocks = example.trim().split('\n\n')
  const rows = PRODUCTION.map((name) => {
    const block = blocks.find((one) => one.includes(`\n#${name}=`))
    if (block === undefined) throw new Error(`.env.example has no setting ${name}.`)
    return row(block)
  })
  return [
    '## Settings for production',
    '[A cluster on several machines](../operating/operations.md) needs an address on each machine, and the two join ' +
      'settings on each machine after the first. The other settings in this table choose its directory, its public ' +
      'address, its secrets, TLS and its PostgreSQL server. The later sections list every setting. If you start each ' +
      'process yourself, you also need those for [separately started processes](#separately-started-processes).',
    [...HEADING, ...rows].join('\n'),
  ]
}

function section(text) {
  const [heading, ...blocks] = text.trim().split('\n\n')
  const isSetting = (block) => /^#[A-Z]/m.test(block)
  return [
    `## ${heading.replace(/ -+$/, '')}`,
    ...blocks.filter((block) => !isSetting(block)).map(prose),
    [...HEADING, ...blocks.filter(isSetting).map(row)].join('\n'),
  ]
}

function row(block) {
  const match = /^((?:# .*\n)+?)(?:# Default: (.*)\n)?#([A-Z][A-Z\d_]*)=(.*)$/.exec(block)
  if (match === null)
    throw new Error(`.env.example: expected a description followed by exactly one setting:\n${block}`)
  const [, description, defaultText, name, value] = match
  const notes = [prose(description), ...(defaultText === 'none' ? [`Example: \`${value}\`.`] : [])]
  const fallback = value === '' ? 'none' : `\`${value}\``
  return `| \`${name}\` | ${prose(defaultText ?? fallback)} | ${notes.join(' ')} |`
}

/** Turns a comment into Markdown, with setting names as code and manual pages as links. */
function prose(comment) {
  return comment
    .replace(/^# /gm, '')
    .trim()
    .replaceAll('\n', ' ')
    .replace(/`[^`]*`|\b[A-Z]+(?:_[A-Z]+)+\b/g, (word) => (word.startsWith('`') ? word : `\`${word}\``))
    .replace(/\bdocs\/([\w/-]+\.md)/g, '[$1](../$1)')
}
