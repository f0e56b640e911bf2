import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'

const root = fileURLToPath(new URL('../../..', import.meta.url))

interface Link {
  readonly page: string
  /** The path of the linked file or folder, relative to the root of the repository. */
  readonly target: string
  readonly anchor: string | undefined
}

function pagesIn(folder: string): readonly string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    if (/^(\..*|node_modules|dist|coverage)$/.test(entry.name)) return []
    const path = join(folder, entry.name)
    if (entry.isDirectory()) return pagesIn(path)
    return path.endsWith('.md') ? [path] : []
  })
}

function proseOf(page: string): string {
  return readFileSync(join(root, page), 'utf8').replace(/^ *```.*?^ *```/gms, '')
}

function relativeLinksOf(page: string): readonly Link[] {
  return [...proseOf(page).matchAll(/\]\((?!\w+:)([^)\s]*)\)/g)].map(([, link]) => {
    const [path, anchor] = link!.split('#')
    return { page, target: path === '' ? page : join(dirname(page), path!), anchor }
  })
}

/** Returns the anchors that GitHub generates for the headings of a page. A repeated heading gets a number. */
function anchorsOf(page: string): ReadonlySet<string> {
  const anchors = new Set<string>()
  for (const [, heading] of proseOf(page).matchAll(/^#+ +(.+)$/gm)) {
    const slug = heading!
      .trim()
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(' ', '-')
    let anchor = slug
    for (let repeat = 1; anchors.has(anchor); repeat++) anchor = `${slug}-${repeat}`
    anchors.add(anchor)
  }
  return anchors
}

const links = pagesIn('.').flatMap(relativeLinksOf)

test('every relative link leads to a file, and to a heading if it has an anchor', () => {
  expect(links.length).toBeGreaterThan(200)
  const isBroken = ({ target, anchor }: Link): boolean =>
    !existsSync(join(root, target)) || (anchor !== undefined && !anchorsOf(target).has(anchor))
  expect(links.filter(isBroken)).toEqual([])
})

test('the links of the README and the manual lead to files that the package contains', () => {
  const { files } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { files: string[] }
  // npm always packs the README and the license.
  const packed = ['README.md', 'LICENSE', ...files]
  const fromManual = links.filter(({ page }) => /^(README\.md|docs\/)/.test(page))
  expect(fromManual.filter(({ target }) => !packed.some((path) => target.startsWith(path)))).toEqual([])
})

test('the index of the manual lists every page, or the index of its folder', () => {
  const listed = [
    ...relativeLinksOf('docs/README.md'),
    // The HTTP reference has an index of its own.
    ...relativeLinksOf('docs/reference/http-api.md').filter(
      ({ target }) => dirname(target) === 'docs/reference/http',
    ),
  ].map(({ target }) => target)
  const isListed = (page: string): boolean =>
    listed.includes(page) || listed.includes(join(dirname(page), 'README.md'))
  expect(pagesIn('docs').filter((page) => page !== 'docs/README.md' && !isListed(page))).toEqual([])
})

test.each([
  ['retry', 'guides/retries.md'],
  ['backoff', 'guides/retries.md'],
  ['redelivery', 'concepts/consumer-groups.md'],
  ['visibility timeout', 'concepts/consumer-groups.md'],
  ['dead letter', 'guides/retries.md'],
  ['consumer lag', 'guides/consumer-lag.md'],
  ['idempotency', 'guides/idempotent-publishing.md'],
  ['latency', 'guides/tuning.md'],
  ['rebalance', 'guides/rebalancing.md'],
])('a search of the index for "%s" leads to %s, which uses the term', (term, page) => {
  const found = proseOf('docs/README.md')
    .split('\n')
    .filter((line) => line.toLowerCase().includes(term))
  expect(found).toContainEqual(expect.stringContaining(`](${page}`))
  expect(proseOf(join('docs', page)).toLowerCase()).toContain(term)
})
