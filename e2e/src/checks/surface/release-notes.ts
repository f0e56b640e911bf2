const KINDS = '"**Enabled by `<option>`:**", "**Corrected wrong result:**" or "**Step for operators:**"'

const ENTRY = /^- \*\*(?:Enabled by `(?<option>[^`]+)`|Corrected wrong result|Step for operators):\*\*\s+\S/

/** The one paragraph of a page, which follows its title. */
const INTRODUCTION =
  /^Read this page if you \[upgrade\]\(\S+\) from [\d.]+ or earlier\.\sThe \[changelog\]\(\S+\) lists the new features and fixes\.$/

/** Returns a message for each block of a page of release notes that is not a permitted entry. */
export function releaseNoteFaults(page: string, options: ReadonlySet<string>): string[] {
  let allowsPlainBullets = false
  return blocksOf(page).flatMap((block, at) => {
    const fault = (problem: string): string[] => [`${problem}:\n${block}`]
    if (at === 0)
      return /^# Sluice [\d.]+$/.test(block) ? [] : fault('The title must be "# Sluice <version>"')
    if (at === 1 && INTRODUCTION.test(block)) return []
    if (/^## .+$/.test(block)) {
      allowsPlainBullets = /^## Feature level \d+$/.test(block)
      return []
    }
    const entry = ENTRY.exec(block)
    const isPlainBullet = block.startsWith('- ') && !block.startsWith('- **Enabled by')
    if (entry === null && !(allowsPlainBullets && isPlainBullet))
      return fault(`An entry must be a bullet of one paragraph that begins with ${KINDS}`)
    // An option may be followed by its value, as in `order: 'key'` or `--acks leader`.
    const option = entry?.groups?.['option']?.split(/[\s:=]/)[0]
    return option === undefined || options.has(option)
      ? []
      : fault(`${option} is not a setting, a flag, a request field or an option of a client library`)
  })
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
