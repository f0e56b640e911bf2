import { sidebar } from '../contents.js'
import { markdown } from '../markdown.js'
import { urlOf } from '../pages.js'
import { miniSearch } from '../search.js'

export default {
  title: 'Sluice',
  description: 'The manual of Sluice, a message broker and job queue.',
  srcDir: '.pages',
  outDir: 'dist',
  cacheDir: 'node_modules/.cache',
  // Otherwise, every page contains the sidebar's data.
  metaChunk: true,
  // An empty icon saves the browser a failing request.
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  markdown,
  themeConfig: {
    nav: [
      { text: 'Contents', link: urlOf('docs/README.md') },
      { text: 'Changelog', link: urlOf('CHANGELOG.md') },
      { text: 'Contributing', link: urlOf('CONTRIBUTING.md') },
    ],
    sidebar,
    outline: [2, 3],
    search: { provider: 'local', options: { miniSearch } },
  },
  // The search index is one large chunk, which loads on the first search.
  vite: { build: { chunkSizeWarningLimit: 4000 } },
}
