/** The section of the limits reference about Kafka's requests and connections, with the numbers of the built code. */
import { readFileSync } from 'node:fs'
import { RESPONSE_ROOM } from '../../../libs/broker/dist/delivery/response-room.js'
import { REQUEST_COST } from '../../../libs/broker/dist/kafka/apis/produce-budget.js'
import { DRAIN_MS_MAX, STALLED_MS } from '../../../libs/broker/dist/kafka/forwarding/drain-producers.js'
import { LEADER_WAIT_MS } from '../../../libs/broker/dist/kafka/forwarding/forward-times.js'
import { ATTEMPTS_IN_FLIGHT_MAX } from '../../../libs/broker/dist/kafka/forwarding/forwarder.js'
import { PATTERN_LIMITS } from '../../../libs/broker/dist/kafka/groups/topic-patterns.js'
import { IDLE_MS } from '../../../libs/broker/dist/kafka/kafka-connection.js'
import { LARGE_REQUEST_LIMITS } from '../../../libs/broker/dist/kafka/large-requests.js'
import { LOGIN_LIMITS } from '../../../libs/broker/dist/kafka/pending-logins.js'
import { MESSAGE_BYTES_CEILING, RECORDS_BYTES_MAX } from '../../../libs/domain/dist/index.js'
import { GROUP_LIMITS } from '../../../libs/kafka-groups/dist/index.js'
import { LOGIN_BYTES_MAX, MESSAGE_LIMITS } from '../../../libs/kafka-protocol/dist/index.js'
import { UNSENT_LIMITS } from '../../../libs/service/dist/index.js'

const MIB = 2 ** 20
const NAMED_FACTORS = { MIB, 'GROUP_LIMITS.membersMax': GROUP_LIMITS.membersMax }

const count = (value) => value.toLocaleString('en-US')
const size = (bytes) => (bytes >= MIB ? `${bytes / MIB} MiB` : `${bytes / 1024} KiB`)
const time = (ms) =>
  ms >= 60_000 ? `${ms / 60_000} minutes` : `${ms / 1000} second${ms === 1000 ? '' : 's'}`
const ofBroker = (file, name) => privateNumber(`broker/dist/kafka/${file}`, name)
const ofWireReader = (name) => privateNumber('kafka-protocol/dist/wire-reader', name)

const REQUESTS = [
  [
    'Size of a request',
    `${size(MESSAGE_LIMITS.requestBytesMax)}, or ${size(ofBroker('kafka-server', 'REQUEST_BYTES_MAX'))} for Produce`,
    'The broker logs the reason and returns `INVALID_REQUEST`, or closes the connection if the response has no top-level error code.',
  ],
  [
    `List elements in a request. A string of ${size(ofWireReader('bytesMin'))} or more counts as ${count(ofWireReader('elementCount'))}.`,
    count(MESSAGE_LIMITS.elementCountMax),
    'The same as for the size of a request.',
  ],
  ['Size of a response', size(MESSAGE_LIMITS.responseBytesMax), 'The same as for the size of a request.'],
  ['Size of a decompressed message', size(MESSAGE_BYTES_CEILING), '`MESSAGE_TOO_LARGE`'],
  [
    'Size of a decompressed record batch',
    `${size(RECORDS_BYTES_MAX)}, and ${count(privateNumber('domain/dist/client-batch', 'ITEMS_MAX'))} records and headers`,
    '`MESSAGE_TOO_LARGE`',
  ],
  [
    'Size of a decompressed produce request',
    `About ${size(REQUEST_COST.usual)}, or ${size(REQUEST_COST.max)} with \`acks=0\``,
    `Its later batches get the retriable \`NOT_ENOUGH_REPLICAS\`, and the connection's limit rises to ${size(REQUEST_COST.max)}. KafkaJS retries the whole request, which can duplicate its first batches.`,
  ],
  [
    'Decompressed size of the rejected batches in a produce request',
    size(ofBroker('apis/produce-budget', 'WASTED_COST_MAX')),
    'Its later batches get the retriable `NOT_ENOUGH_REPLICAS`.',
  ],
  [
    'Size of a fetch response',
    `About ${size(ofBroker('apis/fetch', 'RESPONSE_BYTES_MAX'))}`,
    'The next fetch returns the remaining messages.',
  ],
  [
    'Duration of a ListOffsets, OffsetForLeaderEpoch or DeleteRecords request',
    time(ofBroker('apis/offsets', 'WORK_MS')),
    'Its remaining partitions get `LEADER_NOT_AVAILABLE`. A retried search by time continues where it stopped.',
  ],
  [
    'Partitions that a request creates',
    count(ofBroker('apis/topic-changes', 'NEW_PARTITIONS_MAX')),
    '`POLICY_VIOLATION`',
  ],
  [
    'Configurations that a request describes or changes',
    count(ofBroker('apis/configs', 'RESOURCES_MAX')),
    'The request is rejected.',
  ],
  [
    'ACLs in a DescribeAcls response',
    count(ofBroker('apis/acls', 'ACLS_MAX')),
    '`POLICY_VIOLATION`. Filter by topic or by principal.',
  ],
  [
    'Session timeout of a group member',
    `${time(GROUP_LIMITS.sessionTimeoutMsMin)} to ${time(GROUP_LIMITS.sessionTimeoutMsMax)}`,
    '`INVALID_SESSION_TIMEOUT`',
  ],
  [
    "Characters in a committed offset's metadata",
    count(GROUP_LIMITS.offsetMetadataLengthMax),
    '`OFFSET_METADATA_TOO_LARGE`',
  ],
  [
    'Protocols in a JoinGroup request',
    count(ofBroker('groups/membership', 'PROTOCOLS_MAX')),
    '`INVALID_REQUEST`',
  ],
  [
    'Members in a SyncGroup or LeaveGroup request',
    count(ofBroker('groups/membership', 'LISTED_MEMBERS_MAX')),
    '`INVALID_REQUEST`',
  ],
  [
    'Size of a topic pattern',
    `${count(PATTERN_LIMITS.lengthMax)} characters, and ${count(PATTERN_LIMITS.instructionsMax)} compiled instructions`,
    '`INVALID_REGULAR_EXPRESSION`, also for many counted repetitions of groups',
  ],
  [
    "A pattern's instructions times the total length of the topic names",
    count(PATTERN_LIMITS.workMax),
    '`INVALID_REGULAR_EXPRESSION`',
  ],
  [
    'Size of a DescribeGroups response',
    size(ofBroker('groups/group-admin', 'RESPONSE_BYTES_MAX')),
    'The other groups get the retriable `COORDINATOR_LOAD_IN_PROGRESS`.',
  ],
  [
    'Size of a ListGroups response',
    size(ofBroker('groups/group-admin', 'LIST_BYTES_MAX')),
    '`MESSAGE_TOO_LARGE`. `sluice group list` still works.',
  ],
  [
    'Size of a ListTransactions response',
    size(ofBroker('transactions/transaction-admin', 'LIST_BYTES_MAX')),
    '`MESSAGE_TOO_LARGE`',
  ],
  [
    'Partitions in a DescribeTransactions response',
    count(ofBroker('transactions/transaction-admin', 'DESCRIBED_PARTITIONS_MAX')),
    'The other ids get a retriable error.',
  ],
  [
    'Producers in a DescribeProducers response',
    count(ofBroker('apis/producers', 'PRODUCERS_MAX')),
    'The other partitions get `MESSAGE_TOO_LARGE`.',
  ],
]

const CONNECTIONS = [
  [
    'Connections',
    count(ofBroker('kafka-server', 'CONNECTIONS_MAX')),
    'A new one replaces an idle or stalled one, or is closed. Open files set [another limit](#requests-in-flight).',
  ],
  ['Idle time of a connection', time(IDLE_MS), 'The broker closes the connection.'],
  [
    'Wait of a forwarded batch for a leader',
    time(LEADER_WAIT_MS),
    'The batch gets `NOT_LEADER_OR_FOLLOWER`.',
  ],
  ['Forwarded requests in flight', count(ATTEMPTS_IN_FLIGHT_MAX), 'Further batches wait, as for a leader.'],
  [
    'Wait of a stopping broker for its producers',
    `${time(STALLED_MS)}, or ${time(DRAIN_MS_MAX)} while a KafkaJS backlog arrives`,
    'The broker closes their connections.',
  ],
  [
    'Authentication of a connection',
    `${time(LOGIN_LIMITS.timeoutMs)}, and ${LOGIN_LIMITS.requestsMax} requests of ${size(LOGIN_BYTES_MAX)}`,
    'The broker closes the connection.',
  ],
  [
    'Unauthenticated connections',
    `${count(LOGIN_LIMITS.connectionsMax)}, with ${size(LOGIN_LIMITS.bytesMax)} in total`,
    'The broker closes the oldest ones of the address that uses the most.',
  ],
  [
    'List elements of fetches in flight, and again of all other requests',
    `${count(LARGE_REQUEST_LIMITS.tenantElementsMax)} per key, and ${count(LARGE_REQUEST_LIMITS.elementsMax)} in total`,
    `Requests with more than ${count(LARGE_REQUEST_LIMITS.smallElementsMax)} elements wait.`,
  ],
  [
    'Unsent responses, soft limit',
    size(UNSENT_LIMITS.softBytes),
    `The broker closes connections that stop reading for ${time(UNSENT_LIMITS.stallMs)}.`,
  ],
  [
    'Unsent responses, hard limit',
    size(UNSENT_LIMITS.bytesMax),
    'The broker immediately closes connections of the key with the most unsent bytes.',
  ],
  [
    'Fetch responses in memory, soft limit',
    size(RESPONSE_ROOM.tightBytes),
    `New responses shrink to ${size(RESPONSE_ROOM.shrunkBytes)} or one batch.`,
  ],
  [
    'Fetch responses in memory, hard limit',
    size(RESPONSE_ROOM.fullBytes),
    `Large fetches wait. At most ${size(UNSENT_LIMITS.largestBytesMax)} of the largest key's unsent responses count against other keys.`,
  ],
]

export const KAFKA_BUDGETS = [
  section('Kafka requests', REQUESTS),
  section('Kafka connections per broker', CONNECTIONS),
]

function section(heading, rows) {
  const table = [['what', 'limit', 'beyond the limit'], ['---', '---', '---'], ...rows]
  return [`## ${heading}`, '', ...table.map((cells) => `| ${cells.join(' | ')} |`)].join('\n')
}

/**
 * Reads a constant or a field that its module does not export, such as `8 * MIB`, from the built code.
 *
 * @throws Error if the module does not define the name exactly once, as a product of numbers
 */
function privateNumber(module, name) {
  const source = readFileSync(new URL(`../../../libs/${module}.js`, import.meta.url), 'utf8')
  const definitions = [
    ...source.matchAll(new RegExp(`\\b${name}(?: =|:) ([\\w.]+(?: \\* [\\w.]+)*)(?:[;,]| })`, 'g')),
  ]
  const factors = definitions.length === 1 ? definitions[0][1].split(' * ') : ['NaN']
  const value = factors.reduce(
    (product, factor) => product * (NAMED_FACTORS[factor] ?? Number(factor.replaceAll('_', ''))),
    1,
  )
  if (Number.isNaN(value))
    throw new Error(`libs/${module}.js does not define ${name} once, as a product of numbers`)
  return value
}
