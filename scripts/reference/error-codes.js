/** Generates the list of error and warning codes of the HTTP API, the client libraries and the test broker. */
import { openApiDocument, OPERATIONS, PROBLEMS } from '../../libs/contracts/dist/index.js'
import { ERROR_CODES } from '../../libs/domain/dist/index.js'
import { documentedUnion, libraryErrorCodes } from './client.js'
import { rowsOf } from './http-api.js'
import { code, table } from './parts/markdown.js'
import { pythonSources } from './parts/python-source.js'

const PYTHON_CODES = [
  [
    'HANDLER_HUNG',
    'The worker has stopped, because handlers that ran past `handler_timeout` block its event loop or occupy too many threads. ' +
      'Restart the process, or use `python -m sluice worker`, which kills hung handlers.',
  ],
]

export default async () => {
  const document = openApiDocument('')
  const libraryCodes = libraryErrorCodes().sort(byCode)
  const page = [
    '# Error codes',
    'A failed request has an HTTP status of 400 or higher and a JSON body with a `code`. Codes are never renamed or reused. ' +
      '[The HTTP API reference](http-api.md) lists the codes that are specific to each operation. Any operation can return ' +
      'the others. The libraries add [codes](#codes-of-the-client-library) and [warnings](#warnings) of their own.',
    '## The error response',
    table(
      ['Field', 'Type', 'Description'],
      rowsOf(document.components.schemas.Failure, '', { marksOptional: true }),
    ),
    'With `Accept: application/problem+json`, the same information is returned as RFC 9457 problem details.',
    '## Codes',
    table(
      ['Code', 'HTTP status', 'Retriable', 'Meaning'],
      Object.entries(ERROR_CODES)
        .sort(byCode)
        .map(([name, { retriable, summary }]) => [
          code(name),
          String(PROBLEMS[name].status),
          retriable ? 'yes' : 'no',
          sentence(summary),
        ]),
    ),
    '## Codes of the client library',
    'A [`SluiceError`](client.md#sluiceerror) has one of the codes above, or one that the library adds:',
    meanings(libraryCodes),
    '## Codes of the Python client',
    'A Python [`SluiceError`](python.md#sluiceerror) can have a code of the HTTP API, or one of these codes of the Node ' +
      `library: ${raisedInPython(libraryCodes).map(code).join(', ')}. Python adds:`,
    meanings(PYTHON_CODES),
    '## Codes of the test broker',
    "Node's `sluice/testing` and Python's `sluice.testing` also use these codes:",
    meanings(documentedUnion('apps/cli/src/test-broker/test-broker-error.ts', 'TestBrokerErrorCode')),
    '## Warnings',
    'The Node library emits process warnings with the name `SluiceWarning`. Node prints them to standard error, and passes ' +
      "them to `process.on('warning')`. Only the warning that `close()` ignores a number has neither that name nor a code.",
    meanings(documentedUnion('libs/client/src/warning-code.ts', 'LibraryWarningCode')),
    'The cluster reports the following warnings in the field `warnings` of a successful response, without the prefix ' +
      '`SLUICE_`. The Node library adds the prefix. A Python worker writes those about its group to the logger `sluice`, without the prefix.',
    meanings(clusterWarnings().map(([name, meaning]) => [`SLUICE_${name}`, meaning])),
  ]
  return { 'docs/reference/error-codes.md': page.join('\n\n') }
}

function raisedInPython(libraryCodes) {
  const sources = [...pythonSources()].filter(([path]) => !path.startsWith('testing/'))
  return libraryCodes
    .map(([name]) => name)
    .filter((name) => sources.some(([, source]) => source.includes(`"${name}"`)))
}

/** The description of `warnings[].code` in a response has a sentence for each code, which begins with the code and a colon. */
function clusterWarnings() {
  const descriptions = Object.values(OPERATIONS)
    .flatMap(({ response }) => response?.anyOf ?? [response])
    .map((schema) => schema?.properties?.warnings?.items.properties?.code.description ?? '')
  const matches = descriptions.flatMap((text) => [
    ...text.matchAll(/`([A-Z_]+)`: (.*?\.)(?= `[A-Z_]+`: |$)/g),
  ])
  return [...new Map(matches.map(([, name, meaning]) => [name, sentence(meaning)]))]
}

function meanings(codes) {
  return table(
    ['Code', 'Meaning'],
    codes.toSorted(byCode).map(([name, meaning]) => [code(name), meaning]),
  )
}

function byCode([one], [other]) {
  return one < other ? -1 : 1
}

function sentence(text) {
  return `${text[0].toUpperCase()}${text.slice(1).replace(/\.?$/, '.')}`
}
