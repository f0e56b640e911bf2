import { readFile } from 'node:fs/promises'
import type { RequestListener } from 'node:http'

/** The files of the page. Only these are served, which rules out path traversal. */
const FILES = [
  { path: '/', file: '../page/index.html', type: 'text/html' },
  { path: '/style.css', file: '../page/style.css', type: 'text/css' },
  ...['page', 'conversation', 'people', 'keyed-list', 'confirm', 'tab-storage'].map((name) =>
    script(`/page/${name}.js`, `./page/${name}.js`),
  ),
  // The page imports the client by its source path.
  ...[
    'chat-client',
    'chat-error',
    'limits',
    'client/connection',
    'client/mailbox',
    'client/pending-requests',
  ].map((name) => script(`/src/${name}.js`, `./${name}.js`)),
]

function script(path: string, file: string): { path: string; file: string; type: string } {
  return { path, file, type: 'text/javascript' }
}

/** @param chatAddresses the addresses of all chat servers, which the page is allowed to connect to */
export async function openPage(chatAddresses: readonly string[]): Promise<RequestListener> {
  const responses = new Map<string | undefined, { readonly type: string; readonly body: Buffer | string }>([
    ['/servers.json', { type: 'application/json', body: JSON.stringify(chatAddresses) }],
  ])
  for (const { path, file, type } of FILES)
    responses.set(path, { type, body: await readFile(new URL(file, import.meta.url)) })
  const sockets = chatAddresses.map((address) => address.replace(/^http/, 'ws'))
  const policy = [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    'img-src data:',
    `connect-src 'self' ${sockets.join(' ')}`,
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; ')
  return ({ method, url = '/' }, response) => {
    const reply = responses.get(url.split('?', 1)[0])
    if (method !== 'GET' && method !== 'HEAD') response.writeHead(405, { allow: 'GET, HEAD' }).end()
    else if (reply === undefined) response.writeHead(404).end()
    else
      response
        .writeHead(200, {
          'content-type': `${reply.type}; charset=utf-8`,
          'content-security-policy': policy,
          'cache-control': 'no-cache',
          'referrer-policy': 'no-referrer',
          'x-content-type-options': 'nosniff',
        })
        .end(reply.body)
  }
}
