import { readFileSync } from 'node:fs'
import { isIPv4 } from 'node:net'
import { unescape } from 'node:querystring'
import { decodeText } from '@sluice/foundation'
import { readForwardSettings } from '../../../settings/forward-settings.js'
import { type GivenHeader, parseHeaders } from './operator-headers.js'
import { isMediaType } from './media-type.js'
import { type HttpProxy, proxyFor } from './proxy-settings.js'

export interface EndpointFlags {
  readonly to?: string
  readonly header?: readonly string[]
  readonly headerFile?: string
  readonly unsigned?: true
  readonly raw?: true
  readonly contentType?: string
  readonly useEnvProxy?: true
}

/** The destination and the form of the requests. No message can change them. */
export interface Endpoint {
  /** It has no credentials. Log only its origin, because the path and the query may contain secrets. */
  readonly url: URL
  /** By lowercase name. */
  readonly headers: Readonly<Record<string, string>>
  readonly signingKeys: readonly Buffer[]
  readonly isRaw: boolean
  /** The media type of a raw message that names none. */
  readonly contentType: string
  readonly proxy: HttpProxy | undefined
  /** The strings to remove from a response before it is logged or stored, longest first. */
  readonly secrets: readonly string[]
}

/** A shorter string, such as the `1` of `?v=1`, would be removed from unrelated text. */
const SECRET_LENGTH_MIN = 4

/** @throws Error, which never contains a secret */
export function readEndpoint(flags: EndpointFlags, env: NodeJS.ProcessEnv): Endpoint {
  const { signingKeys, authorization, url: urlSetting } = readForwardSettings(env)
  const url = parseUrl(flags.to ?? urlSetting)
  const credentials = [unescape(url.username), unescape(url.password)]
  const given = headersOfFlags(flags)
  if (authorization !== '')
    given.push({ source: 'SLUICE_FORWARD_AUTHORIZATION', line: `Authorization: ${authorization}` })
  if (credentials.join('') !== '')
    given.push({ source: 'the URL', line: `Authorization: Basic ${base64(credentials.join(':'))}` })
  url.username = url.password = ''
  const isRaw = flags.raw === true
  const headers = parseHeaders(given, { isRaw })

  const isSigned = signingKeys.length > 0
  if (isSigned && flags.unsigned === true)
    throw new Error('--unsigned cannot be combined with SLUICE_FORWARD_SECRETS')
  if (!isSigned && !isLoopback(url) && !headers['authorization'] && flags.unsigned !== true)
    throw new Error(
      `${url.origin} could not authenticate the requests. Set SLUICE_FORWARD_SECRETS or SLUICE_FORWARD_AUTHORIZATION, or pass --unsigned.`,
    )
  const proxy = flags.useEnvProxy === true ? proxyFor(url, env) : undefined
  const secrets = [
    ...(proxy?.secrets ?? []),
    ...credentials,
    flags.to === undefined ? url.pathname : '',
    url.search.slice(1),
    ...url.search.split('&').map((pair) => pair.slice(pair.indexOf('=') + 1)),
    ...url.searchParams.values(),
    // An endpoint may echo a token without its scheme.
    ...Object.values(headers).flatMap((value) => [value, value.slice(value.indexOf(' ') + 1)]),
    ...signingKeys.map((key) => key.toString('base64')),
  ]
    .filter(({ length }) => length >= SECRET_LENGTH_MIN)
    .sort((a, b) => b.length - a.length)
  return { url, headers, signingKeys, isRaw, contentType: contentTypeOf(flags, headers), proxy, secrets }
}

function contentTypeOf({ contentType, raw }: EndpointFlags, headers: Endpoint['headers']): string {
  if (contentType === undefined) return 'application/octet-stream'
  if (raw !== true) throw new Error('--content-type needs --raw, because the body is otherwise JSON.')
  if ('content-type' in headers)
    throw new Error('--content-type cannot be combined with a Content-Type header.')
  if (!isMediaType(contentType))
    throw new Error('--content-type must be a media type, such as application/json.')
  return contentType
}

function parseUrl(text: string): URL {
  if (text === '') throw new Error("Specify the endpoint's URL with --to or SLUICE_FORWARD_URL.")
  // The URL parser would repair `http:/host`, and drop line breaks.
  if (!/^https?:\/\/[^\s/]\S*$/i.test(text) || !URL.canParse(text) || new URL(text).port === '0')
    throw new Error("The endpoint's URL must be an http or https URL, such as http://127.0.0.1:3000/jobs.")
  if (text.includes('#'))
    throw new Error("The endpoint's URL must have no fragment, because it would not be sent. Write # as %23.")
  return new URL(text)
}

function headersOfFlags({ header = [], headerFile }: EndpointFlags): GivenHeader[] {
  const lines =
    headerFile === undefined ? [] : decodeText(readFileSync(headerFile), '--header-file').split(/\r\n?|\n/)
  return [
    ...header.map((line, i) => ({ source: `--header number ${i + 1}`, line })),
    ...lines.flatMap((line, i) =>
      line.trim() === '' ? [] : { source: `line ${i + 1} of --header-file`, line },
    ),
  ]
}

/** It resolves no name, so the result cannot depend on DNS. */
function isLoopback({ hostname }: URL): boolean {
  return hostname === 'localhost' || hostname === '[::1]' || (isIPv4(hostname) && hostname.startsWith('127.'))
}

function base64(text: string): string {
  return Buffer.from(text).toString('base64')
}
