/** What the manual promises of a worker. Each has a scenario in `e2e/test/python/worker-contract`. */
export const WORKER_PROMISES = {
  cancelledWhileWaiting: 'A job that is cancelled while the handlers are busy does not start.',
  cancelledWhileRunning: 'A running handler is told of its cancellation, and the job ends as `cancelled`.',
  pause: 'After a group is paused, its waiting jobs do not start until it is resumed.',
  expiry: 'A job does not start after its deadline.',
  sharing: 'A busy worker leaves the waiting jobs to an idle one.',
  kill: 'A kill costs an attempt only for the running jobs, if the handlers are slow.',
  stop: 'SIGTERM lets the running jobs finish, and the waiting ones keep their attempts.',
  stopDuringOutage: 'A worker can stop within 30 seconds while the cluster is unreachable.',
  longJob: 'A job that outlasts its lease runs once.',
  timeLimit: 'An attempt fails at its time limit, and the job is retried.',
  errorAfterNack: 'An error that a handler raises after a nack without one is stored with the job.',
  timeoutAfterNack: 'A timeout after a nack is reported, and is stored with the job.',
  hooks: 'The hooks for completed and failed jobs follow the stored outcome, and a stop waits for them.',
  order: 'In key order, the jobs of a key run one at a time and in order, also after a failure.',
  lastAttempt: 'A handler can tell the last attempt.',
  isolation: 'After a kill, a last attempt runs alone.',
  severalTopics: "A topic's backlog does not starve the worker's other topics.",
  priorities: 'With strict priorities, the urgent topic goes first.',
} as const

export type WorkerPromise = keyof typeof WORKER_PROMISES

export interface WorkerKind {
  readonly title: string
  /** True, or what to do instead. */
  readonly keeps: Readonly<Record<WorkerPromise, true | string>>
}

const ONE_TOPIC = 'run one worker for each topic'
const NO_NACK = 'respond with an error status'
const BY_CONCURRENCY = 'give the urgent topic a worker of its own'

/** Each worker lists every promise itself, so that a new worker or promise with a missing entry does not compile. */
export const WORKER_KINDS = {
  node: {
    title: '[Node](../guides/workers.md)',
    keeps: {
      cancelledWhileWaiting: true,
      cancelledWhileRunning: true,
      pause: true,
      expiry: true,
      sharing: true,
      kill: true,
      stop: true,
      stopDuringOutage: true,
      longJob: true,
      timeLimit: true,
      errorAfterNack: true,
      timeoutAfterNack: true,
      hooks: true,
      order: true,
      lastAttempt: true,
      isolation: true,
      severalTopics: true,
      priorities: true,
    },
  },
  threads: {
    title: "[Python's `work`](../guides/python.md#run-a-worker)",
    keeps: {
      cancelledWhileWaiting: true,
      cancelledWhileRunning: true,
      pause: true,
      expiry: true,
      sharing: true,
      kill: true,
      stop: true,
      stopDuringOutage: true,
      longJob: true,
      timeLimit: true,
      errorAfterNack: true,
      timeoutAfterNack: true,
      hooks: true,
      order: true,
      lastAttempt: true,
      isolation: true,
      severalTopics: 'use the worker command',
      priorities: BY_CONCURRENCY,
    },
  },
  processes: {
    title: "[Python's worker command](../guides/python-processes.md)",
    keeps: {
      cancelledWhileWaiting: true,
      cancelledWhileRunning: true,
      pause: true,
      expiry: true,
      sharing: true,
      kill: true,
      stop: true,
      stopDuringOutage: true,
      longJob: true,
      timeLimit: true,
      errorAfterNack: true,
      timeoutAfterNack: true,
      hooks: true,
      order: true,
      lastAttempt: true,
      isolation: true,
      severalTopics: true,
      priorities: BY_CONCURRENCY,
    },
  },
  forward: {
    title: '[`sluice forward`](../guides/http-endpoints.md)',
    keeps: {
      cancelledWhileWaiting: true,
      cancelledWhileRunning: true,
      pause: true,
      expiry: true,
      sharing: true,
      kill: true,
      stop: true,
      stopDuringOutage: true,
      longJob: true,
      timeLimit: true,
      errorAfterNack: NO_NACK,
      timeoutAfterNack: NO_NACK,
      hooks: 'consume the dead-letter topic for failed jobs',
      order: true,
      lastAttempt: true,
      isolation: true,
      severalTopics: ONE_TOPIC,
      priorities: BY_CONCURRENCY,
    },
  },
} as const satisfies Record<string, WorkerKind>
