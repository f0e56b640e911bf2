/** The one paragraph of a page, which follows its title. */
const INTRODUCTION =
  /^Read this page if you \[upgrade\]\(\S+\) from [\d.]+ or earlier\.\sThe \[changelog\]\(\S+\) lists the new features and fixes\.$/

/** A shape that an entry may have. */
interface EntryForm {
  readonly pattern: RegExp
  readonly description: string
}

const STEP: EntryForm = {
  pattern: /^- \*\*[^*]+\.\*\*\s+\S/,
  description: '"**Who is affected.** What to do."',
}

const CORRECTION: EntryForm = {
  pattern: /^- \*\*[^*]+\.\*\*\s+\S[^]*?\.\s[^]*?\b(?:now|no\s+longer)\b/,
  description: "\"**Who is affected.** The wrong result. The new result, with 'now' or 'no longer'.\"",
}

const OPTION: EntryForm = {
  pattern: /^- \[?`(?<option>[^`]+)`\S*\s+\S/,
  description: '"`option` and what it changes."',
}

/** The headings of a page in their order, each with the forms that its entries may have. */
const SECTIONS = [
  { heading: '## Before you upgrade', forms: [STEP] },
  { heading: '## Check in your programs', forms: [CORRECTION] },
  { heading: '## New options', forms: [OPTION] },
  { heading: '## Feature level <number>', forms: [CORRECTION, OPTION] },
] as const

/** Returns a message for each fault in the title, the headings and the entries of a page of release notes. */
export function releaseNoteFaults(page: string, options: ReadonlySet<string>): string[] {
  const [title = '', ...blocks] = blocksOf(page)
  if (!/^# Sluice [\d.]+$/.test(title)) return [`The title must be "# Sluice <version>":\n${title}`]
  const headings = blocks.filter(isHeading).map((one) => one.replace(/\d+$/, '<number>'))
  const expected = SECTIONS.map(({ heading }) => heading).join('\n')
  if (headings.join('\n') !== expected)
    return [`The page must have these headings, in this order:\n${expected}`]

  let section = -1
  return blocks.flatMap((block, at) => {
    if (at === 0 && INTRODUCTION.test(block)) return []
    if (isHeading(block)) {
      section += 1
      return []
    }
    const fault =
      section === -1
        ? 'Only the standard introduction may precede the first heading'
        : entryFault(block, SECTIONS[section]!.forms, options)
    return fault === undefined ? [] : [`${fault}:\n${block}`]
  })
}

function entryFault(
  entry: string,
  forms: readonly EntryForm[],
  options: ReadonlySet<string>,
): string | undefined {
  const match = forms.map(({ pattern }) => pattern.exec(entry)).find((one) => one !== null)
  if (match === undefined) {
    const descriptions = forms.map(({ description }) => description).join(' or ')
    return `An entry must be a bullet of one paragraph, here in the form ${descriptions}`
  }
  // An option may be followed by its value, as in `order: 'key'` or `--acks leader`.
  const option = match.groups?.['option']?.split(/[\s:=]/)[0]
  return option === undefined || options.has(option)
    ? undefined
    : `${option} is not a setting, a flag, a request field or an option of a client library`
}

function isHeading(block: string): boolean {
  return block.startsWith('## ')
}

/** Splits a page into headings, bullets and paragraphs. Only an indented line of text continues a bullet. */
function blocksOf(page: string): string[] {
  const blocks: string[] = []
  let previous = ''
  for (const line of page.split('\n').map((one) => one.trimEnd())) {
    const isOpen = previous !== '' && !previous.startsWith('#')
    const startsBlock = /^\s*(?:[-*+] |\d+[.)] |#+ |[>|]|```)/.test(line)
    const continues = isOpen && !startsBlock && line.startsWith(' ') === blocks.at(-1)!.startsWith('- ')
    if (line !== '') blocks.push(continues ? `${blocks.pop()}\n${line}` : line)
    previous = line
  }
  return blocks
}
