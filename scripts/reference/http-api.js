/** Generates the HTTP API reference and the OpenAPI document from the operation definitions. */
import { readFileSync } from 'node:fs'
import { URLSearchParams } from 'node:url'
import { openApiDocument, OPERATIONS, RETRY_RULES } from '../../libs/contracts/dist/index.js'

export default async () => {
  const { version } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'))
  const document = openApiDocument(version)
  return {
    'docs/reference/http-api.md': indexPage().join('\n\n'),
    ...Object.fromEntries(
      TAGS.map((tag) => [`docs/reference/http/${fileOf(tag)}`, tagPage(tag, document).join('\n\n')]),
    ),
    'docs/openapi.json': `${JSON.stringify(document, undefined, 2)}\n`,
  }
}

const INTRODUCTION = `# HTTP API reference

These pages describe every operation of the HTTP API, with its fields and errors. [The HTTP guide](../guides/http.md) shows how to use the
operations together. The same definitions are in [openapi.json](../openapi.json), which a cluster serves at \`/openapi.json\`.`

const CONVENTIONS = `## Conventions

- Send requests to the load balancer. Bodies are JSON in UTF-8, with \`Content-Type: application/json\`.
- An unknown field is rejected with \`INVALID_REQUEST\`. A field that is \`null\` counts as absent, except that \`null\` resets a
  topic's retention, size, deduplication, compaction and \`acks\` settings to their defaults.
- An integer or a boolean can also be sent as a string, such as \`"7"\` or \`"true"\`.
- A _time_ is a number of milliseconds since the epoch, or an ISO 8601 string with a time zone, such as \`2026-02-28T09:30:00Z\`.
- A _partition_ is a number from 1, or a full name such as \`orders.1\`.
- A _name_ has 1 to 200 letters, digits, dots, underscores or hyphens.
- A successful response has HTTP status 200 and \`"status": "success"\`. Most also have a human-readable \`message\`, whose wording
  can change. The operations' tables omit these two fields. Failures are described under [error codes](error-codes.md).
- Scopes only apply if the cluster has [access control](../operating/security.md). A key needs one of the listed scopes.`

const TAGS = [...new Set(OPERATIONS.map(({ tag }) => tag))]

/** What each tag's page covers. */
const SUBJECTS = {
  Topics: 'Create, change and inspect topics and their partitions, and browse messages.',
  Producers: 'Publish messages, and manage producers, sources and Kafka transactions.',
  'Delays and schedules': 'List and cancel delayed messages, and manage schedules.',
  Consumers: 'Consume, stream and acknowledge messages, and seek or pause a consumer.',
  'Consumer groups': 'Inspect and change consumer groups, including those of Kafka clients.',
  Jobs: 'Get, list, cancel, retry, reschedule and discard jobs.',
  'Dead letters': 'Redrive or discard dead letters.',
  Brokers: 'List, add and remove brokers, set maintenance mode, and run SQL queries.',
  Cluster: 'Rebalance the cluster, check its health, and change its settings.',
  'Access keys': 'Create, list and revoke access keys.',
  Backup: "Read a cluster's data for a backup. These operations serve Sluice's own tools.",
}

/** Returns the tool of Sluice that an operation serves, or `undefined` if the operation is meant for applications. */
function toolOf({ id, tag }) {
  if (tag === 'Backup') return '[`sluice backup`](../../operating/backup.md) uses it'
  if (id === 'takePermits')
    return 'The Node client uses it for [shared rate limits](../../guides/priorities.md)'
  if (id === 'watchJobs') return 'The Node client uses it to [wait for results](../../guides/job-status.md)'
  return undefined
}

function indexPage() {
  return [
    INTRODUCTION,
    table(
      ['Page', 'Operations'],
      TAGS.map((tag) => [`[${tag}](http/${fileOf(tag)})`, subjectOf(tag)]),
    ),
    CONVENTIONS,
    '## Retry rules',
    'Each operation names one of these rules. Retry a failed request only if its error has `"retriable": true`, and back off ' +
      'between attempts.',
    table(
      ['Rule', 'Meaning'],
      Object.entries(RETRY_RULES).map(([name, { description }]) => [name, description]),
    ),
  ]
}

function subjectOf(tag) {
  if (SUBJECTS[tag] === undefined)
    throw new Error(`The tag "${tag}" has no description. Add one to SUBJECTS.`)
  return SUBJECTS[tag]
}

function tagPage(tag, document) {
  const operations = OPERATIONS.filter((operation) => operation.tag === tag)
  return [
    `# HTTP API: ${tag}`,
    `${subjectOf(tag)} The [conventions](../http-api.md#conventions) of the HTTP API apply to every operation.`,
    table(
      ['Operation', 'Request'],
      operations.map((operation) => [
        `${link(operation, tag)}${toolOf(operation) === undefined ? '' : " (for Sluice's own tools)"}`,
        code(`${operation.method} ${operation.path}`),
      ]),
    ),
    ...operations.flatMap((operation) => section(operation, document)),
  ]
}

function section(operation, document) {
  const { method, path, summary, description, scopes, retry, errors = [] } = operation
  const { parameters } = document.paths[path][method.toLowerCase()]
  const headers = parameters.filter((parameter) => parameter.in === 'header')
  const tool = toolOf(operation)
  return [
    `## ${summary}`,
    code(`${method} ${path}`),
    ...(tool === undefined ? [] : [`> [!NOTE]\n> This operation serves Sluice's own tools. ${tool}.`]),
    description,
    [
      `- Scope: ${scopes.map(code).join(' or ')}`,
      `- Retry rule: [${retry}](../http-api.md#retry-rules)`,
      ...(errors.length === 0 ? [] : [`- [Errors](../error-codes.md): ${errors.map(code).join(', ')}`]),
      ...headers.map((header) => `- Optional header ${code(header.name)}: ${header.description}`),
    ].join('\n'),
    `\`\`\`sh\n${curl(operation)}\n\`\`\``,
    ...requestTables(operation.request),
    ...responseTables(operation),
  ]
}

function curl({ method, path, example = {} }) {
  const query = example.query === undefined ? '' : `?${new URLSearchParams(example.query)}`
  const url = `localhost:8080${path.replaceAll(/\{(\w+)\}/g, (_, name) => example.params[name])}${query}`
  const command = `curl ${method === 'GET' ? '' : `-X ${method} `}'${url}'`
  if (example.body === undefined) return command
  return `${command} -H 'content-type: application/json' \\\n  -d '${JSON.stringify(example.body)}'`
}

function requestTables({ params, query, bodies = [] }) {
  const places = [
    ['Path parameter', params],
    ['Query parameter', query],
    ...bodies.map(({ title, fields }) => [titled('Body field', title), fields]),
  ]
  return places
    .filter(([, fields]) => fields !== undefined)
    .map(([heading, fields]) =>
      table(
        [heading, 'Type', 'Description'],
        Object.entries(fields).flatMap(([name, field]) => [
          [code(name), typeOf(field.schema), describe(field)],
          ...rowsOf(field.schema, `${name}.`, { marksOptional: false }),
        ]),
      ),
    )
}

function describe({ isRequired, description, default: value, aliases }) {
  return [
    ...(isRequired ? ['**Required.**'] : []),
    description,
    ...(value === undefined ? [] : [`The default is ${code(value)}.`]),
    ...(aliases.length === 0 ? [] : [`Also accepted as ${aliases.map(code).join(' or ')}.`]),
  ].join(' ')
}

function responseTables(operation) {
  const { response } = operation
  const first = OPERATIONS.find((other) => other.response === response)
  if (first !== operation)
    return [`The response has the same fields as that of ${link(first, operation.tag)}.`]
  if (response.type === 'string') return [response.description]
  return (response.anyOf ?? [response]).map(({ title, required, properties }) => {
    // A consumed message has an optional `message` field of its own, which holds its value.
    const isEnvelope = (name) => name === 'status' || (name === 'message' && required.includes(name))
    const own = Object.fromEntries(Object.entries(properties).filter(([name]) => !isEnvelope(name)))
    return table(
      [titled('Response field', title), 'Type', 'Description'],
      rowsOf({ required, properties: own }, '', { marksOptional: true }),
    )
  })
}

/** Returns a table row for each property of an object schema, followed by the rows of the objects nested in the property. */
export function rowsOf({ properties = {}, required = [] }, prefix, options) {
  return Object.entries(properties).flatMap(([name, property]) => {
    const [main] = property.anyOf ?? [property]
    const isOptional = options.marksOptional && !required.includes(name)
    const isNullable = options.marksOptional && property.anyOf?.some(({ type }) => type === 'null')
    const type = `${typeOf(property)}${isNullable ? ' or null' : ''}${isOptional ? ', optional' : ''}`
    return [
      [code(prefix + name), type, property.description ?? main.description],
      ...rowsOf(main.items ?? main, `${prefix}${name}${main.items === undefined ? '' : '[]'}.`, options),
    ]
  })
}

/** Names the type of a schema. Omits `null`, and the string forms of integers and booleans, which the conventions cover. */
function typeOf(schema) {
  if (schema.anyOf !== undefined && schema.title === undefined) {
    const [first] = schema.anyOf
    const forms = ['integer', 'boolean'].includes(first.type) ? [first] : schema.anyOf
    return forms
      .filter(({ type }) => type !== 'null')
      .map(typeOf)
      .join(' or ')
  }
  if (schema.title !== undefined) return `_${schema.title}_`
  if (schema.const !== undefined) return code(schema.const)
  if (schema.enum !== undefined) return schema.enum.map(code).join(', ')
  if (schema.contentEncoding !== undefined) return `${schema.contentEncoding} string`
  if (schema.format === 'date-time') return 'ISO 8601 string'
  if (schema.maxLength !== undefined) return `string, up to ${number(schema.maxLength)} characters`
  if (schema.maxItems !== undefined) return `array, ${schema.minItems} to ${number(schema.maxItems)} items`
  if (schema.type === 'array') return `array of ${schema.items.type}s`
  if (schema.maximum === undefined) return schema.type
  // The upper limits of ids and offsets are only those of their number format.
  if (schema.maximum >= 2 ** 31 - 1) return `${schema.type}, from ${schema.minimum}`
  return `${schema.type}, ${number(schema.minimum)} to ${number(schema.maximum)}`
}

const code = (text) => `\`${text}\``
const number = (value) => value.toLocaleString('en-US')
const titled = (heading, title) => (title === undefined ? heading : `${heading} (${title.toLowerCase()})`)
const slug = (heading) =>
  heading
    .toLowerCase()
    .replaceAll(/[^\w -]/g, '')
    .replaceAll(' ', '-')
const fileOf = (tag) => `${slug(tag)}.md`
const link = ({ summary, tag }, fromTag) =>
  `[${summary}](${tag === fromTag ? '' : fileOf(tag)}#${slug(summary)})`

function table(headings, rows) {
  return [headings, headings.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')
}
