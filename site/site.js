import { fileURLToPath } from 'node:url'
import { preview } from 'vite'
import { build } from 'vitepress'
import { copyPages } from './pages.js'

const root = fileURLToPath(new URL('.', import.meta.url))

/** Builds the site in `dist`. Fails if a page links to a page that does not exist. */
export async function buildSite() {
  // VitePress would otherwise link Vue into the repository's own `node_modules`.
  process.chdir(root)
  copyPages()
  await build(root)
}

/** Serves the built site, and returns its URL. VitePress's own server would listen on every interface. */
export async function serveSite(port) {
  const server = await preview({
    root,
    appType: 'mpa',
    preview: { host: '127.0.0.1', port, strictPort: true },
  })
  return server.resolvedUrls.local[0]
}
