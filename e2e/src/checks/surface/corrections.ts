/** The files that a correction can cite. Each function returns `undefined` for a missing file. */
export interface Evidence {
  readonly releasedPage: (path: string) => string | undefined
  readonly currentFile: (path: string) => string | undefined
}

export const CORRECTION_FORMS = [
  'violated <page of the released manual>: <its sentence>',
  'lost <the work>, as <test file> shows: <title of the test>',
]

const VIOLATED = /^violated (?<page>README\.md|docs\/(?!internals\/)\S+\.md): (?<sentence>.+)$/
const LOST = /^lost [^<\s]\S* .+, as (?<file>\S+(?:\.test\.ts|\/test_\w+\.py)) shows: (?<title>.+)$/

/** Returns why the reason of a correction is invalid, or `undefined` if it cites a released sentence or a test of lost work. */
export function correctionFault(reason: string, evidence: Evidence): string | undefined {
  const { page, sentence } = VIOLATED.exec(reason)?.groups ?? {}
  if (page !== undefined)
    return sentencesOf(evidence.releasedPage(page) ?? '').includes(plain(sentence!))
      ? undefined
      : `the released ${page} does not have this whole sentence`
  const { file, title } = LOST.exec(reason)?.groups ?? {}
  if (file !== undefined)
    return titlesOf(evidence.currentFile(file) ?? '').includes(title!)
      ? undefined
      : `${file} has no test with this title`
  return `its reason must be ${CORRECTION_FORMS.map((form) => `"${form}"`).join(' or ')}`
}

/** Splits the paragraphs, list items and table cells of a page into sentences. */
function sentencesOf(markdown: string): string[] {
  return markdown
    .replaceAll(/^ *```[^]*?^ *```|^#.*|^> ?(?:\[!\w+\])?/gm, '')
    .split(/\n\n|^ *(?:-|\d+\.) |(?<!\\)\|/m)
    .flatMap((block) => plain(block).split(/(?<=[.!?]) /))
}

/** Removes links, emphasis and line breaks, so that a record may quote a sentence with or without them. */
function plain(markdown: string): string {
  return markdown
    .replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1')
    .replaceAll(/[`*]/g, '')
    .replaceAll(/\s+/g, ' ')
    .trim()
}

function titlesOf(source: string): string[] {
  const titles = source.matchAll(/(?:\btest|\))\(\s*(['"`])(?<jest>.+?)\1,|\bdef (?<pytest>test_\w+)/g)
  return Array.from(titles, ({ groups }) => groups!['jest'] ?? groups!['pytest']!)
}
