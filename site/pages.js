/** Collects the site's pages: the README, the manual, and every file that they link to. Each keeps its path in the repository. */
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { posix as path } from 'node:path'

const REPOSITORY = new URL('../', import.meta.url)
const PAGES = new URL('.pages/', import.meta.url)

/** Matches code, which has no links, or the target of a relative link without its anchor. */
const CODE_OR_LINK = /^ *```[^]*?^ *```|`[^`\n]*`|(?<=\]\()(?!\w+:)([^)\s#]+)/gm

const fileOf = (source) => new URL(source, REPOSITORY)
const isFolder = (source) => statSync(fileOf(source)).isDirectory()
const isImage = (source) => /\.(png|svg)$/.test(source)
const isDownload = (source) => source.endsWith('.json')

export const textOf = (source) => readFileSync(fileOf(source), 'utf8')
export const titleOf = (source) => /^# (.+)/m.exec(textOf(source))?.[1] ?? path.basename(source)

/** Returns the URL of a file or folder of the repository. A missing one gets the URL that the check for dead links reports. */
export function urlOf(source) {
  if (isDownload(source)) return `/${source}`
  return `/${pageOf(source)
    .replace(/(?<=^|\/)index\.md$/, '')
    .replace(/\.md$/, '.html')}`
}

function pageOf(source) {
  if (existsSync(fileOf(source)) && isFolder(source)) return path.join(source, 'index.md')
  if (source.endsWith('.md')) return source.replace(/(?<=^|\/)README\.md$/, 'index.md')
  // VitePress skips a name that starts with a dot, and takes a link with a known extension for a download.
  return path.join(
    path.dirname(source),
    `${path.basename(source).replace(/^\./, '').replaceAll('.', '-')}.md`,
  )
}

/** Writes the pages to `.pages`, with their links adjusted to the site. */
export function copyPages() {
  rmSync(PAGES, { recursive: true, force: true })
  // The loop also visits the files that it adds.
  const sources = new Set(['README.md', 'docs/README.md'])
  for (const source of sources) {
    if (isImage(source)) cpSync(fileOf(source), new URL(source, PAGES))
    else if (isDownload(source)) cpSync(fileOf(source), new URL(`public/${source}`, PAGES))
    else {
      const page = pageOf(source)
      const text = markdownOf(source).replace(CODE_OR_LINK, (match, link) => {
        if (link === undefined) return match
        const target = resolve(path.dirname(page), link)
        if (existsSync(fileOf(target))) sources.add(target)
        else if (isDownload(target)) throw new Error(`${source} links to ${target}, which does not exist.`)
        return isImage(target) ? link : urlOf(target)
      })
      mkdirSync(new URL(path.dirname(page), PAGES), { recursive: true })
      writeFileSync(new URL(page, PAGES), text)
    }
  }
}

/** Resolves a link as GitHub does, where a folder shows its README. */
function resolve(folder, link) {
  const target = path.join(folder, link)
  const readme = path.join(target, 'README.md')
  return existsSync(fileOf(readme)) ? readme : target
}

/** Returns a page as it is, a folder as a list of its pages, and any other file as a block of code. */
function markdownOf(source) {
  if (source.endsWith('.md')) return textOf(source)
  if (isFolder(source)) {
    const names = readdirSync(fileOf(source)).filter((name) => name.endsWith('.md'))
    return `# ${source}\n\n${names.map((name) => `- [${titleOf(path.join(source, name))}](${name})\n`).join('')}`
  }
  const language = source.startsWith('.env') ? 'ini' : path.extname(source).slice(1)
  return `# ${source}\n\n\`\`\`\`${language}\n${textOf(source)}\`\`\`\`\n`
}
