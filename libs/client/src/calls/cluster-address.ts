/** Where calls go, and what they bring for a cluster, or a proxy, that asks who they are. */
export interface ClusterAddress {
  /** With a slash at its end. */
  readonly base: string
  readonly authorization: string | undefined
}

/**
 * @param key an access key. Default: name and password of the address, else the key in SLUICE_KEY
 * @throws TypeError with a sentence when the text is no such address
 */
export function parseAddress(text: string | URL, key: string | undefined): ClusterAddress {
  const url = URL.canParse(String(text)) ? new URL(text) : undefined
  if (url === undefined || !/^https?:$/.test(url.protocol))
    throw new TypeError(
      `"${withoutCredentials(String(text))}" is not an address such as http://127.0.0.1:8080`,
    )
  const { username, password } = url
  const credentials = [username, password].map(decodeURIComponent).join(':')
  // Node's fetch refuses addresses that hold a password.
  const basic =
    username === '' && password === '' ? undefined : `Basic ${Buffer.from(credentials).toString('base64')}`
  const authorization = bearer(key) ?? basic ?? bearer(process.env['SLUICE_KEY'])
  return { base: `${url.origin}${url.pathname.replace(/\/*$/, '/')}`, authorization }
}

/** Works on text that is no URL, too. */
function withoutCredentials(text: string): string {
  return text.replace(/^(\w+:\/\/)?.*@/s, '$1***@')
}

function bearer(key = ''): string | undefined {
  return key === '' ? undefined : `Bearer ${key.trim()}`
}
