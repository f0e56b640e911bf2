/**
 * Keeps the services reproducible in a simulation: time, randomness and I/O enter only through the files named here.
 * The client library and the BullMQ backend are independent, and `libs/postgres` manages real processes.
 */
const SERVICES = ['libs/*/src/**/*.ts']
const EXEMPT = ['libs/{bullmq,client,postgres}/**', 'libs/*/src/testing/**']

const TIMERS = '(set|clear)(Timeout|Interval|Immediate)'

/** Each restriction applies everywhere except in `allowedIn`, which lists source files by library. */
const RESTRICTIONS = [
  {
    message: 'Use a Clock, systemClock, delay or nextTurn from @sluice/foundation.',
    imports: [{ regex: '^(node:)?(timers|perf_hooks)(/|$)' }],
    syntax: [
      `:not(MemberExpression, MethodDefinition, TSMethodSignature) > Identifier[name=/^${TIMERS}$/]`,
      member('global|globalThis', `${TIMERS}|Date|performance`),
      member('Date|performance', 'now|timeOrigin'),
      member('AbortSignal', 'timeout'),
      member('process', 'hrtime'),
      ":matches(NewExpression, CallExpression)[callee.name='Date'][arguments.length=0]",
    ],
    allowedIn: { foundation: ['clock', 'shared-interval'] },
  },
  {
    message: 'Use a Random, randomId or secureRandomBytes from @sluice/foundation.',
    imports: [
      {
        regex: '^(node:)?crypto$',
        importNamePattern: '^(default$|random|getRandom|generate|subtle|webcrypto)',
      },
    ],
    syntax: [member('crypto', '.*'), member('global|globalThis', 'crypto')],
    allowedIn: { foundation: ['random'] },
  },
  {
    message: 'Files are confined to modules whose calls e2e/src/simulation/disk supports.',
    imports: [{ regex: '^(node:)?fs(/|$)' }],
    allowedIn: {
      access: ['access-settings', 'key-sources'],
      broker: [
        'config',
        'health/disk-space',
        'health/flushed-file',
        'joining/node-identity',
        'metrics/describe-storage',
        'storage',
      ],
      foundation: ['durable-file', 'env-file', 'plug-and-play', 'process-table'],
      'load-balancer': ['pages'],
      persistence: ['migrations'],
      raft: [
        'admin/admin-run',
        'node/node-identity',
        'node/node-storage',
        'wal/disk-reserve',
        'wal/files',
        'wal/lock',
        'wal/open-or-replace',
      ],
      service: [
        'certificates',
        'clients/open-files',
        'cluster-credentials',
        'env-reader',
        'setting-names',
        'stalls/thread-cpu',
      ],
    },
  },
  {
    message: 'Sockets are confined to modules whose calls the simulated network supports.',
    imports: [{ regex: '^(node:)?net$', allowImportNames: ['BlockList', 'isIP', 'isIPv6'] }],
    allowedIn: {
      broker: ['http/peer-routes', 'kafka/kafka-server'],
      foundation: ['free-port'],
      'load-balancer': ['connection/client-connections', 'http/http'],
      raft: ['transport/connect', 'transport/listener'],
      'read-manager': ['stream/web-socket-streams'],
      rpc: ['direct-reads', 'rpc-server'],
    },
  },
  {
    message: 'Use the stores, which a simulation keeps in memory.',
    imports: [{ regex: '^pg(-|/|$)' }],
    allowedIn: {
      persistence: [
        'connection/damage-error',
        'connection/database',
        'connection/row-failure',
        'connection/verifying-client',
        'database-copy',
      ],
    },
  },
  {
    message: 'A simulation has no TLS, HTTP/2, DNS or UDP.',
    imports: [
      {
        regex: '^(node:)?(tls|https|http2|dns|dgram)(/|$)',
        allowImportNames: ['TLSSocket', 'createSecureContext'],
      },
    ],
    allowedIn: {
      'load-balancer': ['managers/upgrade'],
      raft: ['transport/connect', 'transport/listener', 'transport/name-cache', 'transport/tls'],
      rpc: ['rpc-link'],
      service: ['public-access', 'serve-tls', 'time/ntp-client'],
    },
  },
  {
    message: 'Other threads and processes run outside virtual time. Use a synchronous function.',
    imports: [
      { regex: '^(node:)?(child_process|cluster|worker_threads)$' },
      { regex: '^(node:)?zlib$', allowImportNamePattern: '^(crc32|constants|.*Sync)$' },
      { regex: '^(node:)?crypto$', importNames: ['checkPrime', 'hkdf', 'pbkdf2', 'scrypt'] },
    ],
    allowedIn: {
      foundation: ['free-buffer', 'process-table'],
      'kafka-protocol': ['compression/gzip'],
      'load-balancer': ['forwarding/response-encoding', 'http/body-reader'],
      raft: ['transport/cluster-key'],
    },
  },
  {
    message: 'A dynamic import completes outside virtual time. Use a static one.',
    syntax: ['ImportExpression'],
    allowedIn: {
      'kafka-protocol': ['compression/lz4', 'compression/snappy'],
      raft: ['admin/raft-admin'],
      service: ['http-client', 'tracing/open-tracing'],
    },
  },
]

/** @param commonSyntax the repository's other `no-restricted-syntax` entries, because the linter does not merge options */
export function serviceRules(commonSyntax) {
  const rulesOf = (restrictions) => ({
    'eslint-js/no-restricted-syntax': [
      'error',
      ...commonSyntax,
      ...restrictions.flatMap(({ syntax = [], message }) =>
        syntax.map((selector) => ({ selector, message })),
      ),
    ],
    'no-restricted-imports': [
      'error',
      {
        patterns: restrictions.flatMap(({ imports = [], message }) =>
          imports.map((pattern) => ({ ...pattern, message, allowTypeImports: true })),
        ),
      },
    ],
  })
  return [
    { files: SERVICES, excludeFiles: EXEMPT, rules: rulesOf(RESTRICTIONS) },
    ...RESTRICTIONS.flatMap(allowedFiles).map((file) => ({
      files: [file],
      rules: rulesOf(RESTRICTIONS.filter((restriction) => !allowedFiles(restriction).includes(file))),
    })),
  ]
}

function allowedFiles({ allowedIn }) {
  return Object.entries(allowedIn).flatMap(([library, names]) =>
    names.map((name) => `libs/${library}/src/${name}.ts`),
  )
}

function member(objects, properties) {
  return `MemberExpression[object.name=/^(${objects})$/][property.name=/^(${properties})$/]`
}
