/**
 * The synonyms by which the search also finds a section. The pages do not show them, so a heading can name its subject once.
 * Each page lists its sections by their headings.
 */
import { slug } from 'github-slugger'
import { textOf, urlOf } from './pages.js'

const KEYWORDS = {
  'docs/guides/troubleshooting.md': {
    'Jobs are stuck in waiting':
      'not processed, picked up, pile up, idle workers, pending, sit in the queue, never start',
    'A worker receives nothing': 'consumer idle, stopped consuming, nothing happens, no progress',
    'A new consumer misses old messages':
      'subscriber, does not see older, earlier, past, reads everything from the start',
    'Two services split the messages': 'each receives only some',
    'Messages are lost': 'job missing, gone, disappeared, vanish, never ran, topic is empty, data loss',
    'Messages arrive out of order': 'wrong order, sequence, FIFO',
    'One failing message blocks the queue':
      'bad, holds up everything behind it, head-of-line blocking, unblock',
    'How do I stop a job from running twice?':
      'duplicates, email sent, customer charged two times, double click, enqueued',
    'The same message is redelivered forever': 'again and again, retries, keeps coming back, loop',
    'A job is stuck in active': 'hangs, never finishes, frozen, stalled',
    'Two workers run the same job': 'long job is redelivered',
    'What happens to a job when its worker crashes?': 'killed, dies, out of memory',
    'Jobs are killed during a deployment': "lost, deploy, worker's restart",
    'Why did my job fail?':
      'where do failed jobs go, handler throws an error, exception, messages pile up in the dead-letter queue, DLQ',
    'Retries happen immediately': 'too fast',
    "A job's status is unknown": 'result is missing',
    'The backlog keeps growing': 'queue, consumers fall behind, piling up, cannot keep up',
    'Jobs run one by one': 'multiple in parallel, at the same time',
    'One broker is busier than the others': 'server, node, uneven load, unbalanced, hot spot',
    'All topics are empty after a restart': 'queue, data gone, container, Docker, reboot',
    'One worker gets all the load': 'consumer, hot partition, other workers sit idle',
    "One customer's jobs starve all the others": 'big tenant, user, hog',
    'Messages arrive with a delay': 'queue is slow, latency',
    'A delayed job runs late': 'never arrives',
    'A cron job did not run on time': 'scheduled, fired at the wrong time, an hour late, early',
    'A schedule fires twice': 'still fires after I removed it',
    'The client cannot connect': 'reach the server, connection refused',
    'Publishing times out': 'fails with 503',
    'The message is too large': 'payload, too big',
    'A request fails with 401 or 403': 'unauthorized, permission denied',
    'A message cannot be parsed': 'invalid, malformed',
    'The disk is full': 'filling up, database keeps growing, storage',
    'A broker is down': 'node, server, died, crashed, partition has no leader',
    'Will I lose data if a server crashes?': 'restarts, reboots, power failure, persisted',
    'The broker does not start': 'port is already in use',
    'Memory usage is high': 'CPU, RAM, leak, keeps growing',
    'Job counts look wrong': 'numbers, totals, inaccurate, do not add up, mismatch',
    'BullMQ reports "Missing lock"': 'could not renew lock, stalled, moveToFinished',
    'A Kafka group keeps rebalancing': 'rebalance loop, storm, consumer kicked out, rejoins',
    'A Python worker runs jobs twice': 'Django, Celery, GIL, duplicate, redelivered',
    'A certificate has expired': 'TLS, SSL, handshake, not trusted',
    'The admin key is lost': 'forgot password, locked out, reset',
  },
  'docs/concepts/consumer-groups.md': {
    'Broadcast a message to all subscribers (fan-out)': 'send the same message to multiple consumers',
  },
  'docs/guides/tuning.md': { 'Make slow workers faster': 'speed up processing, consume throughput' },
  'docs/concepts/topics.md': {
    'Delete old messages': 'remove, older than some days, beyond a size',
    Retention: 'how long does a topic keep messages',
    Compaction: 'keep only the latest value per key',
  },
  'docs/guides/consumer-lag.md': {
    'Check consumer lag, replay and pause': 'backlog, seek and rewind',
    'Replay or skip messages': 'go back, read old events again from the beginning, re-read, history',
  },
  'docs/guides/delays.md': {
    'Delay a message': 'schedule a job once for later, in minutes, hours, tomorrow, future date',
    'Replace or cancel a message': 'debounce events',
  },
  'docs/guides/queues.md': {
    'Retry failed jobs': 'rerun, requeue manually',
    'Manage a queue': 'create, pause and empty it, and count, find, retry and clear its jobs',
    'Pause a queue': 'stop processing temporarily, maintenance',
    'Count jobs': 'how many messages are waiting, pending, length, depth, size',
    'Find jobs': 'see which jobs are currently running',
  },
  'docs/guides/retries.md': {
    'Retries, backoff and dead letters':
      'retry policies, poison messages, the dead-letter queue (DLQ) and redrive, how many times is a job retried, tries, gives up',
  },
  'docs/guides/workers.md': {
    'Run a worker': 'scale out, add more workers',
    'Change the concurrency': 'limit how many jobs run at once',
    'Run code when a job completes or fails': 'get notified, alerted, notification',
  },
  'docs/guides/publishing.md': {
    'Publish messages': 'send or enqueue one job, or many in bulk',
  },
  'docs/guides/expiry.md': {
    'Expire waiting jobs': 'an expiration or time to live (TTL), to skip stale jobs that are too old',
  },
  'docs/guides/schedules.md': {
    'Run recurring jobs (cron)': 'cron, or a schedule that repeats every few minutes or every day',
  },
  'docs/guides/outbox.md': {
    'Publish in a database transaction (outbox)': 'the outbox enqueues a job after the commit',
  },
  'docs/guides/job-status.md': {
    'Job status, data and results': 'get its return value or progress',
  },
  'docs/guides/cancelling.md': {
    'Cancel jobs': 'stop, abort or kill a running job, or remove a waiting one from its queue',
  },
  'docs/guides/fan-in.md': {
    'Run a job after its children (fan-in)':
      'make a job wait until another job or many others finish (dependencies, chains and workflows)',
  },
  'docs/guides/priorities.md': {
    'Run urgent jobs before others': 'process important jobs first',
    'Rate limits': 'requests per second, minute',
    'Priorities and rate limits': 'run urgent jobs first, and throttle workers',
  },
  'docs/guides/tenants.md': {
    'Fairness between tenants': 'noisy neighbours, and limits per key, customer or user',
  },
  'docs/guides/sql.md': {
    'Inspect messages with SQL or HTTP': 'view, browse or search their contents without consuming them',
  },
  'docs/guides/filters.md': {
    'Receive only some messages': 'filters on headers, such as a type, and on the key (routing)',
  },
  'docs/guides/testing.md': {
    'Test your application': 'unit and integration tests, with a real broker or a mock message',
  },
  'docs/guides/shutdown.md': {
    'Shut down gracefully': 'SIGTERM and deploys',
  },
  'docs/operating/security.md': {
    Security:
      'protect the cluster with passwords or access keys (API keys), tokens and scopes (authentication and permissions)',
  },
  'docs/operating/upgrades.md': {
    Upgrades: 'update to a new version without downtime',
  },
  'docs/operating/console.md': {
    'The console': 'the web UI (dashboard)',
  },
}

const BY_URL = new Map(
  Object.entries(KEYWORDS).flatMap(([page, sections]) => {
    const headings = new Set(textOf(page).match(/(?<=^#+ ).+/gm))
    return Object.entries(sections).map(([heading, keywords]) => {
      if (!headings.has(heading))
        throw new Error(`${page} has no heading "${heading}". Update site/keywords.js.`)
      return [`${urlOf(page)}#${slug(heading)}`, keywords]
    })
  }),
)

/** Returns the synonyms of the section with this URL, or an empty string. */
export function keywordsOf(url) {
  return BY_URL.get(url) ?? ''
}
