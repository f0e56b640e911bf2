/** Generates the CLI reference from the command definitions. */
import { createProgram } from '../../apps/cli/dist/command-line.js'
import { code, table } from './parts/markdown.js'

export default async () => {
  const commands = descendants(createProgram())
  const headings = new Set(commands.map(groupOf))
  const page = [
    '# CLI reference',
    'Every command and flag of `sluice`. `sluice <command> --help` prints the same text, and `sluice --version` prints the ' +
      'version. Without a command, `sluice` runs `sluice start`. A flag overrides the [setting](settings.md) that is ' +
      'named in its description.',
    ...[...headings].flatMap((heading) => [
      `## ${heading.replace(/:$/, '')}`,
      table(
        ['Command', 'Description'],
        commands
          .filter((command) => groupOf(command) === heading)
          .map((command) => [link(command), sentence(summaryOf(command))]),
      ),
    ]),
    ...commands.flatMap(section),
  ]
  return { 'docs/reference/cli.md': page.join('\n\n') }
}

/** Lists the visible commands below `parent`, depth first. */
function descendants(parent) {
  return parent
    .createHelp()
    .visibleCommands(parent)
    .filter((command) => parent.commands.includes(command))
    .flatMap((command) => [command, ...descendants(command)])
}

function groupOf(command) {
  return command.helpGroup() || groupOf(command.parent)
}

function summaryOf(command) {
  return command.summary() || command.description().split(/[.;] /)[0]
}

function section(command) {
  const help = command.createHelp()
  const rows = [
    ...command.registeredArguments
      .filter((argument) => argument.description !== '')
      .map((argument) => [code(help.argumentTerm(argument)), sentence(help.argumentDescription(argument))]),
    ...command.options
      .filter((option) => !option.hidden)
      .map((option) => [
        code(option.flags),
        `${option.mandatory ? 'Required. ' : ''}${sentence(help.optionDescription(option))}`,
      ]),
  ]
  return [
    `## ${fullName(command)}`,
    sentence(command.description()),
    `\`\`\`text\n${fullName(command)} ${command.usage()}\n\`\`\``,
    ...(rows.length > 0 ? [table(['Argument or flag', 'Description'], rows)] : []),
  ]
}

function fullName(command) {
  return command.parent === null ? command.name() : `${fullName(command.parent)} ${command.name()}`
}

function link(command) {
  return `[${code(fullName(command))}](#${fullName(command).replaceAll(' ', '-')})`
}

/** Turns help text into a Markdown sentence, with flags, settings, placeholders and wildcards as code. */
function sentence(text) {
  const marked = text.replace(
    /`[^`]*`|(?<![\w-])--[a-z][a-z-]*|\b[A-Z]+(?:_[A-Z]+)+\b|[^\s(]*<[\w-]+>[^\s,;)]*|'[^'\s]*\*'/g,
    (word) => (word.startsWith('`') ? word : code(word)),
  )
  return marked.replace(/^[a-z]+/, (word) => word[0].toUpperCase() + word.slice(1)).replace(/\.?$/, '.')
}
