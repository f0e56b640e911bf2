/** One direction of imports: apps → the four services → broker-client, contracts, service, persistence → partition, metadata → raft, rpc, domain → foundation. */
const lib = (names) => `^libs/(${names.join('|')})/`
const forServices = ['foundation', 'domain', 'contracts', 'service']
const forManagers = [...forServices, 'metadata', 'access', 'broker-client']
const below = {
  foundation: [],
  domain: ['foundation'],
  raft: ['foundation'],
  rpc: ['foundation'],
  postgres: ['foundation'],
  'kafka-protocol': ['foundation'],
  'kafka-groups': ['foundation', 'kafka-protocol'],
  partition: ['foundation', 'domain'],
  metadata: ['foundation', 'domain'],
  contracts: ['foundation', 'domain'],
  relay: ['foundation', 'domain', 'rpc', 'contracts'],
  service: ['foundation', 'domain', 'rpc', 'contracts', 'relay'],
  access: ['foundation', 'domain', 'metadata', 'contracts', 'service'],
  persistence: ['foundation', 'domain', 'partition', 'metadata'],
  client: [],
  bullmq: ['client', 'foundation'],
  'broker-client': ['foundation', 'domain', 'rpc', 'metadata', 'contracts', 'service', 'access'],
  'load-balancer': [...forServices, 'relay'],
  'write-manager': forManagers,
  'read-manager': forManagers,
  broker: [
    ...forServices,
    'raft',
    'rpc',
    'partition',
    'metadata',
    'persistence',
    'postgres',
    'kafka-protocol',
    'kafka-groups',
    'access',
    'broker-client',
  ],
}
/** The folders of a package, lowest first: each imports only from those before it, and from the files named `base`. */
const floors = {
  'e2e/src': { base: [], folders: ['harness', 'simulation', 'workload', 'checks', 'drills'] },
  'libs/broker/src': {
    base: [
      'config',
      'background-tasks',
      'kafka-config',
      'broker-address',
      'broker-peers',
      'cluster-limits',
      'disk-budget',
      'flush-progress',
      'member-parts',
      'principal-id',
    ],
    folders: [
      'replica',
      'repair',
      'delivery',
      'copying',
      'placement',
      'metadata',
      'scheduling',
      'health',
      'verification',
      'jobs',
      'backup',
      'dead-letters',
      'retention',
      'joining',
      'forced-recovery',
      'rpc',
      'kafka',
    ],
  },
  'libs/broker/src/delivery': {
    base: ['ids', 'offset-errors'],
    folders: ['reading', 'groups', 'acks', 'leasing', 'filters', 'filing', 'choosing'],
  },
  'libs/persistence/src': {
    base: [],
    folders: [
      'connection',
      'proofs',
      'batches',
      'outcomes',
      'partition-state',
      'metadata',
      'schedules',
      'damage',
    ],
  },
  'libs/load-balancer/src': { base: ['pages'], folders: ['managers', 'forwarding', 'connection', 'http'] },
  'libs/write-manager/src': { base: ['config'], folders: ['produce', 'scheduling', 'admin'] },
  'libs/read-manager/src': {
    base: ['consumer-directory'],
    folders: ['responses', 'consume', 'leases', 'modes'],
  },
  'libs/raft/src': {
    base: [],
    folders: [
      'core',
      'storage',
      'host',
      'wal',
      'transport',
      'snapshot',
      'objects',
      'node',
      'sync-object',
      'admin',
    ],
  },
  'libs/metadata/src': {
    base: [],
    folders: ['entities', 'plan', 'command', 'stored', 'state', 'balance', 'transfer'],
  },
}
const floorRules = Object.entries(floors).flatMap(([source, { base, folders }]) =>
  folders.map((folder, at) => ({
    name: `${source.replace('/src', '').split('/').at(-1)}-${folder}-imports-only-what-is-below`,
    severity: 'error',
    from: { path: `^${source}/${folder}/` },
    to: {
      path: `^${source}/`,
      pathNot: [
        ...folders.slice(0, at + 1).map((one) => `^${source}/${one}/`),
        ...base.map((file) => `^${source}/${file}\\.ts$`),
      ],
    },
  })),
)

module.exports = {
  forbidden: [
    {
      name: 'no-cycles',
      comment: 'A cycle is a missing module; cycles of types count.',
      severity: 'error',
      from: {},
      to: { circular: true },
    },
    {
      name: 'apps-never-import-apps',
      severity: 'error',
      from: { path: '^apps/([^/]+)/' },
      to: { path: '^apps/', pathNot: '^apps/$1/' },
    },
    {
      name: 'libs-never-import-apps',
      severity: 'error',
      from: { path: '^libs/' },
      to: { path: '^(apps|examples|e2e|loadtest)/' },
    },
    {
      name: 'examples-use-what-users-have',
      comment: 'An example shows the client library; what it needs of the rest is a process of its own.',
      severity: 'error',
      from: { path: '^examples/([^/]+)/(src|page)/' },
      to: { path: '^(apps|libs|loadtest|e2e|examples)/', pathNot: ['^examples/$1/', '^libs/client/'] },
    },
    {
      name: 'test-doubles-never-ship',
      comment:
        "A broker on the in-memory stores would lose every message when it stops. The client's test doubles are for users.",
      severity: 'error',
      from: { path: '^(apps|libs)/[^/]+/src/', pathNot: '^libs/[^/]+/src/testing/' },
      to: { path: '^libs/[^/]+/(src|dist)/testing/', pathNot: '^libs/client/' },
    },
    {
      name: 'raft-core-touches-nothing',
      severity: 'error',
      from: { path: '^libs/raft/src/core/' },
      to: { pathNot: ['^libs/raft/src/core/', '^libs/foundation/'] },
    },
    ...Object.entries(below).map(([name, allowed]) => ({
      name: `${name}-imports-only-what-is-below`,
      severity: 'error',
      from: { path: `^libs/${name}/src/` },
      to: { path: '^libs/', pathNot: [lib([name, ...allowed])] },
    })),
    ...floorRules,
    {
      name: 'front-door-only',
      comment: 'A package is entered by src/index.ts or its testing door.',
      severity: 'error',
      from: { path: '^(libs|apps|examples|e2e|loadtest)/([^/]+)' },
      to: {
        path: '^libs/([^/]+)/(src|dist)/',
        pathNot: ['^$1/$2/', '^libs/[^/]+/(src|dist)/(index|testing/index)\\.'],
      },
    },
    { name: 'unresolvable', severity: 'error', from: {}, to: { couldNotResolve: true } },
  ],
  options: {
    doNotFollow: { path: 'node_modules|/dist/' },
    // The resolver ignores the path mapping of `@sluice/*/testing`, so those imports lead to `dist`.
    exclude: { path: '/dist/(?!testing/index\\.)' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.depcruise.json' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'types', 'default'],
      extensions: ['.ts', '.tsx', '.js'],
    },
  },
}
