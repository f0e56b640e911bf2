/** Reads the manual's index, `docs/README.md`, from which the sidebar and the search keywords come. */
import { posix as path } from 'node:path'
import { textOf, urlOf } from './pages.js'

/** Returns the index's entries in order. A line that ends in a colon starts a group within its section. */
function readEntries() {
  const entries = []
  let section, group
  for (const line of textOf('docs/README.md').split('\n')) {
    const [, title, link, rest] = /^ *- \[(.+?)\]\((.+?)\)(.*)/.exec(line) ?? []
    if (line.startsWith('## ')) [section, group] = [line.slice(3), undefined]
    else if (title !== undefined) {
      const [file, anchor] = link.split('#')
      const url = urlOf(path.join('docs', file)) + (anchor === undefined ? '' : `#${anchor}`)
      entries.push({ section, group, title: title.replaceAll('`', ''), url, description: rest })
    } else if (line.endsWith(':')) group = line.slice(0, -1)
  }
  return entries
}

export const ENTRIES = readEntries()

/** The pages of the HTTP reference, which has an index of its own. */
const HTTP_PAGES = [...textOf('docs/reference/http-api.md').matchAll(/^\| \[(.+?)\]\((http\/.+?)\)/gm)].map(
  ([, text, link]) => ({ text, link: urlOf(`docs/reference/${link}`) }),
)

function itemOf({ title, url }) {
  const item = { text: title, link: url }
  return url === urlOf('docs/reference/http-api.md') ? { ...item, collapsed: true, items: HTTP_PAGES } : item
}

/** Returns each value of a field with the entries that have it, in the order of the index. */
function groupBy(entries, field) {
  const values = new Set(entries.map((entry) => entry[field]))
  return [...values].map((value) => [value, entries.filter((entry) => entry[field] === value)])
}

/** VitePress expands the section of the current page. */
export const sidebar = groupBy(ENTRIES, 'section').map(([section, entries], index) => ({
  text: section,
  collapsed: index > 0,
  items: groupBy(entries, 'group').flatMap(([group, members]) =>
    group === undefined ? members.map(itemOf) : { text: group, items: members.map(itemOf) },
  ),
}))
