/** A rule that a drill checks, with the names under which the drill reports a violation. */
interface Invariant {
  readonly checks: readonly string[]
  readonly invariant: string
}

interface Suite {
  readonly title: string
  /** The folders of the code that reports the violations, relative to `e2e/src`. */
  readonly folders: readonly string[]
  readonly invariants: readonly Invariant[]
}

/** The invariants of the fault tests, from which `npm run reference` generates the manual's tables. */
export const SUITES: readonly Suite[] = [
  {
    title: 'The chaos suite',
    folders: ['checks', 'workload', 'drills/chaos'],
    invariants: [
      {
        checks: ['lost'],
        invariant: 'Every acknowledged message is at its offset on every replica, and can be read.',
      },
      {
        checks: ['invented', 'duplicate', 'wrong-refusal'],
        invariant: 'Every stored message was sent, and is stored once. A rejected request stores nothing.',
      },
      {
        checks: ['offsets', 'replicas-differ', 'replica-count'],
        invariant: 'Offsets have no gaps, and three replicas and the API agree on every message.',
      },
      {
        checks: ['log-start', 'deleted-too-much'],
        invariant: 'Every replica starts at the same offset, which retention allows.',
      },
      {
        checks: ['producer-order', 'real-time-order', 'same-place'],
        invariant:
          "A producer's messages keep their order. A message that was acknowledged before another was sent has the lower offset.",
      },
      {
        checks: ['consumer-went-back', 'consumer-skipped', 'consumer-wrong-message'],
        invariant: 'A consumer reads in order, skips only deleted messages, and is told how many.',
      },
      {
        checks: ['consumer-told-empty'],
        invariant: 'An empty response means that every message acknowledged before the request was received.',
      },
      {
        checks: ['lease-lost', 'lease-after-acknowledgement'],
        invariant:
          'Every message is eventually acknowledged, dead-lettered or cancelled, and is not redelivered after its ack.',
      },
      {
        checks: ['lease-shared', 'key-concurrency'],
        invariant: 'Unless a clock jumps, a message has one worker, and a key stays within its limit.',
      },
      {
        checks: ['lease-key-order'],
        invariant: 'With `order: key`, a message waits until its predecessor is finished.',
      },
      {
        checks: ['job-result', 'job-false-outcome', 'job-unknown'],
        invariant: "A job's state and result match what happened, and a stored job is never `unknown`.",
      },
      {
        checks: ['job-changed', 'job-redelivered'],
        invariant: 'A job in a final state neither changes nor runs again.',
      },
      {
        checks: ['metadata-lost', 'metadata-ids', 'metadata-differs'],
        invariant: 'Every broker has every acknowledged registration. Ids are unique and ordered.',
      },
      { checks: ['aborted-read', 'uncommitted-read'], invariant: 'Only committed transactions are read.' },
      {
        checks: ['lost-transaction', 'torn-transaction'],
        invariant: 'Every message of a committed transaction is read.',
      },
      {
        checks: ['exactly-once'],
        invariant: 'Each committed input of a processor has one committed output.',
      },
      {
        checks: ['fencing'],
        invariant: 'A producer can neither write nor commit after its successor has started.',
      },
      {
        checks: ['redundancy'],
        invariant: 'After each fault, every partition has a leader and all its replicas.',
      },
      {
        checks: ['recovery', 'convergence', 'wrong-answer'],
        invariant: 'After healing, replicas converge, and all valid requests succeed.',
      },
    ],
  },
  {
    title: 'The combination test',
    folders: ['drills/swarm'],
    invariants: [
      {
        checks: ['job-lost', 'job-stuck'],
        invariant:
          'A job stays runnable or retriable until a handler, a command that names it, or a documented rule ends it.',
      },
      {
        checks: ['letter-lost', 'letter-stale'],
        invariant:
          'A dead letter stays until its job is retried or ends again, or an operator removes it, and no longer.',
      },
      {
        checks: ['job-rerun', 'job-state', 'message-invented'],
        invariant: 'A finished or cancelled job neither changes nor runs, unless a command reopens it.',
      },
      {
        checks: ['false-duplicate'],
        invariant: 'A message is dropped only while another can hold its dedup key.',
      },
      {
        checks: ['overdue-original'],
        invariant:
          'A unique job or an extra tick is dropped only as the duplicate of a job that is running or can still start.',
      },
      {
        checks: ['early-deadline'],
        invariant: 'A message that stands for missed ticks has the deadline of the newest.',
      },
      { checks: ['late-failure'], invariant: 'A job is `failed` as soon as its final nack is confirmed.' },
      {
        checks: ['job-priority'],
        invariant:
          'In the order `any`, no job runs before a more urgent new job of its partition, unless it must run alone.',
      },
      {
        checks: ['job-attempts', 'job-backoff', 'job-stalls'],
        invariant: "A job's own limit and backoff apply, and a stall uses no attempt.",
      },
      {
        checks: ['inbox-repeated', 'inbox-stopped'],
        invariant:
          'The inbox applies a job once per group, and stops its worker only for a documented reason.',
      },
      { checks: ['isolation'], invariant: 'A command changes no group or job that it does not name.' },
      {
        checks: ['unbounded'],
        invariant: 'When all jobs have finished and expired, no table of a partition has a row for a job.',
      },
    ],
  },
  {
    title: 'Progress',
    folders: ['drills/progress'],
    invariants: [
      {
        checks: ['job-starved'],
        invariant:
          'No available job waits for 20 seconds while its worker has a free handler, unless it must run alone and a slow job is running.',
      },
    ],
  },
  {
    title: 'Overload',
    folders: ['drills/scenarios/overload'],
    invariants: [
      {
        checks: ['nothing-fits'],
        invariant: 'The smallest load has no failure, and a median latency of at most a second.',
      },
      {
        checks: ['throughput-collapsed'],
        invariant:
          'With ten times the clients that fit, the throughput of successful requests stays above half of its peak.',
      },
      {
        checks: ['work-multiplied'],
        invariant:
          'A successful request then takes at most twice the frames and bytes that it takes at the load that fits, apart from the traffic of an idle cluster.',
      },
      { checks: ['request-failed'], invariant: 'Under that load, a request fails only with `OVERLOADED`.' },
      {
        checks: ['needless-elections'],
        invariant:
          'Load causes no election. A killed broker causes at most two for each partition that it has led.',
      },
      {
        checks: ['bystander-delayed'],
        invariant:
          'Unless the load saturates a core, every small publish to another topic succeeds within a second.',
      },
      {
        checks: ['request-stuck', 'no-recovery'],
        invariant:
          'When the load ends, every request ends within 30 seconds, the leaders settle, and the load that fitted regains three quarters of its throughput.',
      },
      {
        checks: ['message-lost', 'message-duplicated'],
        invariant:
          'Every broker stores each acknowledged message once, and no reader receives a leased message twice.',
      },
    ],
  },
  {
    title: 'Concurrent queue commands',
    folders: ['drills/queues'],
    invariants: [
      {
        checks: ['job-lost', 'job-stuck'],
        invariant:
          'An acknowledged job stays runnable or retriable until a handler or a command that names it ends it.',
      },
      {
        checks: ['job-forgotten'],
        invariant: 'A finished job is kept for as long as its own group has asked.',
      },
      {
        checks: ['job-state', 'job-rerun', 'message-invented'],
        invariant: 'A final state has a cause, and a completed, cancelled or discarded job never runs again.',
      },
      { checks: ['isolation'], invariant: 'A command changes no job that it does not name.' },
      {
        checks: ['false-cancel', 'false-discard', 'false-retry', 'false-promote'],
        invariant:
          'A command confirms only jobs that it names. A job whose cancellation or discard it has confirmed does not start.',
      },
      {
        checks: ['job-left-out'],
        invariant:
          'A bulk operation without a limit reaches every earlier job that it names, or reports that it has skipped some.',
      },
      { checks: ['false-rejection'], invariant: 'An error with the outcome `no` has changed nothing.' },
      {
        checks: ['create-fails', 'command-fails'],
        invariant:
          'Without a crash, `create()` always succeeds, and other calls fail only for a documented reason.',
      },
      {
        checks: ['paused-start', 'pause-state'],
        invariant:
          'No job starts in a paused queue, even in a topic that joins it, and `isPaused()` follows the last call.',
      },
      {
        checks: ['early-start', 'late-start'],
        invariant:
          'A job starts before its due time only after a promotion, and after its deadline only after a manual retry or a redrive.',
      },
      {
        checks: ['id-shared', 'id-wrong'],
        invariant:
          'No two jobs share an id, even after a deletion or a restore. An id finds its own job, and handlers and lists show that id.',
      },
      {
        checks: ['hook-early', 'hook-repeated', 'hook-missing'],
        invariant:
          "An attempt's hook runs at most once, when the cluster already reports its outcome. Only a crash or a cancellation omits it.",
      },
      {
        checks: ['list-differs', 'count-differs'],
        invariant: '`jobs()`, `countJobs()` and `status()` agree, and the counts are exact.',
      },
    ],
  },
]
