import { Command, Option } from 'commander'
import { ROW_NAMES } from './behind/rows.js'
import { DEFAULT_WORKS, WORK_NAMES } from './bench/work-names.js'
import { COUNTED_WORKLOADS } from './instructions/protocol.js'
import {
  parseConnections,
  parseCount,
  parseCountedWorkloads,
  parseJobCounts,
  parseLoopbackUrl,
  parsePeers,
  parsePriorityParts,
  parseRates,
  parseRows,
  parseScenarios,
  parseSeconds,
  parseShortSeconds,
  parseTimes,
  parseWhole,
  parseWorkloads,
  parseWorks,
  WORKLOAD_NAMES,
} from './options.js'
import { SCENARIO_NAMES } from './original.js'
import { DEFAULT_RESULTS_FILE } from './peers/results-file.js'
import { PEER_NAMES } from './peers/system.js'
import { PEER_SECONDS } from './peers/workloads.js'
import { PRIORITY_PARTS } from './priorities/parts.js'
import { runs } from './runner.js'
import { sized } from './smoke.js'
import { CATCH_UP_RATE, STEADY_RATE } from './storage/rates.js'
import { SIDE_LOAD_NAMES } from './tail/side-load.js'

const MIB = 1024 ** 2

const program = new Command('npm run bench --')
  .usage('[command] [options]')
  .description(
    'Runs a benchmark or a load test. Exits with 1 if a check of correctness fails, and with 2 if only a goal is missed. Results are in docs/internals/performance.md.',
  )

program
  .command('cluster')
  .summary('throughput and CPU time of each layer (default)')
  .description(
    'Measures throughput, latency and CPU time per request for a full cluster and for each layer in isolation, compared with a bare Fastify server. Starts its own processes. Messages have 100 bytes. Three rounds of all workloads take about four minutes. Exits with 1 if a request failed.',
  )
  .option('--works <list>', `workloads to run: ${WORK_NAMES.join(', ')}`, parseWorks, DEFAULT_WORKS)
  .option('--rounds <number>', 'number of rounds; the median is reported', parseWhole(1, 100), 3)
  .option('--seconds <number>', 'duration of each workload in each round', parseShortSeconds, 3)
  .option('--brokers <number>', 'number of brokers in the full cluster', parseWhole(1, 9), 3)
  .option('--json <file>', 'JSON file for the results', 'node_modules/.cache/bench.json')
  .addOption(new Option('--write-docs', 'write the tables to the manual').conflicts(['works', 'brokers']))
  .addHelpText(
    'after',
    `
Examples:
  npm run bench -- cluster --works produce,consume --rounds 5
  npm run bench -- cluster --works produce --brokers 5
  npm run bench -- cluster --works produce,produce-secure --rounds 5
  npm run bench -- cluster --works load-balancer --seconds 10 --json load-balancer.json`,
  )
  .action(runs(() => import('./benchmarks/cluster.js')))

program
  .command('api')
  .summary('load on a running cluster, or against other brokers')
  .description(
    'Load-tests a running cluster on this machine, and verifies that every acknowledged message can be read. With --peers, starts its own cluster and compares it with other systems, each through its own Node library.',
  )
  .option('--url <address>', 'public address of the cluster', parseLoopbackUrl, 'http://127.0.0.1:8080')
  .option(
    '--connections <list>',
    'connection counts to test, one run each; with --peers: 100 B publishes in flight, by default 1,64',
    parseConnections,
    [1, 16, 60],
  )
  .option(
    '--seconds <number>',
    `duration of each run; with --peers: the base duration, by default ${PEER_SECONDS}`,
    parseSeconds,
    10,
  )
  .option('--scenarios <list>', SCENARIO_NAMES.join(', '), parseScenarios, [...SCENARIO_NAMES])
  .option(
    '--json <file>',
    `also write the results to this JSON file; with --peers, by default ${DEFAULT_RESULTS_FILE}`,
  )
  .option('--report <folder>', 'write an HTML report with charts to index.html in this folder')
  .addOption(
    new Option('--peers <list>', `systems to compare with: ${PEER_NAMES.join(', ')}, or none`)
      .argParser(parsePeers)
      .conflicts(['url', 'scenarios', 'report']),
  )
  .option('--baseline <folder>', 'with --peers: also compare with this built checkout')
  .addOption(
    new Option(
      '--from-json <file>',
      'report the saved results of a run with --peers, without measuring',
    ).conflicts(['peers', 'url', 'scenarios', 'report', 'json']),
  )
  .option('--rounds <number>', 'with --peers: number of rounds per system', parseWhole(1, 100), 3)
  .addOption(
    new Option(
      '--workloads <list>',
      `with --peers: ${WORKLOAD_NAMES.join(', ')} (default: a selection for each system)`,
    )
      .argParser(parseWorkloads)
      .conflicts('connections'),
  )
  .option('--warm-up <seconds>', "with --peers: duration of each system's warm-up", parseWhole(0, 600), 30)
  .addOption(
    new Option('--write-docs', 'with all peers: write the comparison to the manual and the README').conflicts(
      ['connections', 'workloads'],
    ),
  )
  .addHelpText(
    'after',
    `
Examples:
  npm run bench -- api --connections 60 --seconds 10
  npm run bench -- api --peers nats,rabbitmq,bullmq,bullmq-postgres,pg-boss
  npm run bench -- api --peers none --baseline ../before --rounds 1
  npm run bench -- api --peers rabbitmq --workloads publish-64-10kb,workers-prefetch-10kb`,
  )
  .action(runs(() => import('./benchmarks/api.js')))

program
  .command('ageing')
  .summary('disk, memory, idle CPU and restart time after churn')
  .description(
    "Churns a cluster's clients, groups, topics, keys, schedules and messages, measures it, and measures it again after much more churn. Then it replaces a broker, backs up and restores. Exits with 1 if data is wrong, and with 2 if a cost grew too much.",
  )
  .option('--rounds <number>', 'rounds of churn before the first measurement', parseWhole(1, 1000), 2)
  .action(runs(() => import('./benchmarks/ageing.js')))

program
  .command('behind')
  .summary('throughput of lagging consumers')
  .description(
    'Measures the throughput of lagging consumers, before and after a restart, compared with the same reads from memory. Starts its own clusters. Exits with 1 if a request failed, or a message was missing, duplicated or out of order.',
  )
  .option(
    '--times <list>',
    "amounts of stored data, in multiples of a broker's recent-message cache",
    parseTimes,
    [1, 10, 100],
  )
  .option('--recent-bytes <number>', 'size of the recent-message cache', parseWhole(1024, 64 * MIB), MIB)
  .option('--batch <number>', 'messages per stored batch', parseWhole(1, 1000), 500)
  .option('--seconds <number>', 'duration of each measurement', parseSeconds, 3)
  .option('--rounds <number>', 'number of rounds; the median is reported', parseWhole(1, 100), 1)
  .option('--rows <list>', ROW_NAMES.join(', '), parseRows)
  .option(
    '--port <number>',
    'public port of the cluster under test (default: a free port)',
    parseWhole(1, 65_535),
  )
  .option('--json <file>', 'also write the results to this JSON file')
  .action(runs(() => import('./benchmarks/behind.js')))

program
  .command('bounds')
  .summary('administrative operations in a large cluster')
  .description('Measures whether client registration and topic creation slow down as a cluster grows.')
  .option('--url <address>', 'public address of the cluster', parseLoopbackUrl, 'http://127.0.0.1:8080')
  .option('--connections <number>', 'number of concurrent connections', parseConnections, [60])
  .option('--seconds <number>', 'duration of each run', parseSeconds, 5)
  .option('--topics <number>', 'number of topics to fill the cluster with', parseCount, 1000)
  .option('--partitions <number>', 'number of partitions per topic', parseCount, 5)
  .option(
    '--actors <number>',
    'number of producers and consumers to fill the cluster with',
    parseCount,
    50_000,
  )
  .option(
    '--pid <number>',
    "pid of the cluster's supervisor, to also measure CPU time per request",
    parseCount,
  )
  .option(
    '--beside <address>',
    'address of a second cluster that stays small; the two are measured alternately',
    parseLoopbackUrl,
  )
  .option('--beside-pid <number>', "pid of the second cluster's supervisor", parseCount)
  .option('--rounds <number>', 'with --beside: number of rounds; the median is reported', parseCount, 3)
  .option('--json <file>', 'also write the results to this JSON file')
  .action(runs(() => import('./benchmarks/bounds.js')))

program
  .command('delays')
  .summary('cost and lateness of delayed messages')
  .description(
    'Measures what waiting messages cost, and how late they are released. Exits with 1 if a release under leader kills is faulty.',
  )
  .option('--waiting <number>', 'number of waiting messages', parseWhole(0), 10_000_000)
  .option(
    '--released <number>',
    'number of messages to release while leaders are killed',
    parseWhole(0),
    1_000_000,
  )
  .action(runs(() => import('./benchmarks/delays.js')))

program
  .command('fairness')
  .summary("a tenant's latency during another tenant's flood")
  .description(
    'Measures a fair group with 10,000 tenants on three brokers. Exits with 2 if a goal is missed.',
  )
  .option('--jobs <count>', 'number of jobs in the flood', parseWhole(sized(100_000, 2000)), 1_000_000)
  .option('--rounds <number>', 'number of rounds; the median is reported', parseWhole(1), 5)
  .action(runs(() => import('./benchmarks/fairness.js')))

program
  .command('footprint')
  .summary('startup time, memory, disk use and idle CPU time')
  .description(
    'Bundles the package, and measures an empty installation in each mode, and one with idle workers. Needs Linux.',
  )
  .action(runs(() => import('./benchmarks/footprint.js')))

program
  .command('growth')
  .summary('cost of idle partitions, messages and connections')
  .description(
    'Starts two clusters and fills one with topics, consumers and messages. Reports the idle CPU and memory use of its brokers, and its throughput relative to the small cluster. Exits with 1 if a request failed.',
  )
  .option(
    '--times <list>',
    'sizes, in multiples of 100 topics, 50,000 messages and 16 connections',
    parseTimes,
    [1, 10, 100],
  )
  .option(
    '--registrations <number>',
    'fill the cluster with this many permanent producers instead, and restart it',
    parseWhole(1000, 10_000_000),
  )
  .option('--rounds <number>', 'number of rounds; the median is reported', parseWhole(1, 100), 3)
  .option('--seconds <number>', 'duration of each workload in each round', parseSeconds, 3)
  .action(runs(() => import('./benchmarks/growth.js')))

program
  .command('instructions')
  .summary('repeatable counts of the work of one request')
  .description(
    'Counts instructions, calls, allocations and I/O in a simulated cluster: per idle second, lone publish, lone job, and HTTP produce and consume request. Needs valgrind.',
  )
  .option('--workloads <list>', COUNTED_WORKLOADS.join(', '), parseCountedWorkloads, COUNTED_WORKLOADS)
  .option('--no-valgrind', 'omit the instructions, and finish in seconds')
  .option('--top <number>', 'list this many sources of each count', parseWhole(0), 0)
  .option('--checkout <folder>', 'count this built checkout instead')
  .option('--json <file>', 'also write the results to this JSON file')
  .option('--compare <file>', 'show the changes since the results in this JSON file')
  .action(runs(() => import('./benchmarks/instructions.js')))

program
  .command('jobs')
  .summary('slow and failing jobs, against BullMQ')
  .description(
    "Compares workers with BullMQ's on slow and failing jobs. Needs redis-server. Exits with 2 if the goal is missed.",
  )
  .option('--rounds <number>', 'number of rounds; the median is reported', parseWhole(1), 5)
  .action(runs(() => import('./benchmarks/jobs.js')))

program
  .command('kafka')
  .summary('Kafka clients, against RabbitMQ and HTTP batches')
  .description('Measures Kafka clients on three brokers with acks=all. Needs kcat and rabbitmq-server.')
  .option('--rounds <count>', 'number of rounds after the warm-up round', parseWhole(1), 3)
  .option('--seconds <seconds>', 'duration of each measurement', parseShortSeconds, 2)
  .option('--baseline <folder>', 'compare with this built checkout instead, which needs only kcat')
  .action(runs(() => import('./benchmarks/kafka.js')))

program
  .command('transactions')
  .summary('Kafka transactions, against idempotent produce')
  .description(
    'Measures a KafkaJS producer on three brokers, with a commit every 100 ms and without transactions.',
  )
  .option('--rounds <count>', 'number of rounds after the warm-up round', parseWhole(1), 7)
  .option('--seconds <seconds>', 'duration of each measurement', parseShortSeconds, 2)
  .action(runs(() => import('./benchmarks/transactions.js')))

program
  .command('leases')
  .summary('cost of blocked and retrying messages')
  .description('Measures whether a backlog of blocked or backing-off messages slows other traffic down.')
  .option('--messages <number>', 'backlog of the worker in key order', parseWhole(0), 1_000_000)
  .option('--backing-off <number>', 'number of messages that wait for a retry', parseWhole(0), 100_000)
  .action(runs(() => import('./benchmarks/leases.js')))

program
  .command('outbox')
  .summary('outbox and inbox, against pg-boss')
  .description(
    'Measures the outbox, the inbox and pg-boss in one application database. Exits with 2 if batches miss their goal.',
  )
  .action(runs(() => import('./benchmarks/outbox.js')))

program
  .command('oversized')
  .summary('the largest Kafka and HTTP requests')
  .description(
    'Sends the largest Kafka and HTTP requests to three brokers, and measures latency, memory and elections. Needs Linux.',
  )
  .option('--heap-mib <number>', 'heap limit of each process', parseCount, 256)
  .option('--only <pattern>', 'run only the cases whose names match', (text) => new RegExp(text))
  .action(runs(() => import('./benchmarks/oversized.js')))

program
  .command('disk')
  .summary('disk space of older messages')
  .description(
    'Publishes JSON orders to a single process, and measures disk space and backlog reads before and after background compression. Needs Linux. Exits with 2 if the goal is missed.',
  )
  .option('--megabytes <number>', 'amount of messages in each row', parseWhole(2, 1000), 32)
  .option(
    '--message-bytes <number>',
    'size of a message (default: 1, 10 and 100 kB)',
    parseWhole(1000, 500_000),
  )
  .option('--port <number>', 'port of the cluster (default: a free one)', parseWhole(1, 65_535))
  .action(runs(() => import('./benchmarks/disk.js')))

program
  .command('planner')
  .summary('time to plan a rebalance')
  .description('Measures the replica planner, which blocks the metadata leader while it runs.')
  .action(runs(() => import('./benchmarks/planner.js')))

program
  .command('priorities')
  .summary('prioritised jobs, against plain ones and BullMQ')
  .description(
    "Measures 1 kB jobs with priorities on three brokers: their throughput, their CPU time as the backlog grows, their order across partitions, an urgent job's latency, and a replica's memory. The part drain needs redis-server. Exits with 1 if a job did not run exactly once, and with 2 if a goal is missed.",
  )
  .option('--parts <list>', PRIORITY_PARTS.join(', '), parsePriorityParts, PRIORITY_PARTS)
  .option('--jobs <number>', 'drain and inversions: number of jobs', parseWhole(100), 200_000)
  .option('--rounds <number>', 'drain: number of rounds; the median is reported', parseWhole(1), 3)
  .option(
    '--small <number>',
    'growth: jobs in the smaller backlog, a tenth of the larger',
    parseWhole(100),
    50_000,
  )
  .option('--partitions <list>', 'inversions: numbers of partitions', parseTimes, [1, 4, 16])
  .option('--backlog <number>', 'urgent: number of waiting jobs', parseWhole(10_000), 1_000_000)
  .option(
    '--waiting <list>',
    'memory: numbers of waiting jobs',
    parseJobCounts,
    [100_000, 1_000_000, 10_000_000],
  )
  .action(runs(() => import('./benchmarks/priorities.js')))

program
  .command('filters')
  .summary('groups with a filter, against a check in the handler')
  .description(
    'Drains a topic with filters that match all, half and 1% of the messages, and then skips a long backlog. Exits with 2 if a goal is missed.',
  )
  .option('--rounds <number>', 'number of rounds; the median is reported', parseWhole(1), 5)
  .addOption(
    new Option('--order <order>', 'order of the groups')
      .choices(['any', 'key', 'partition', 'time', 'fair'])
      .default('any'),
  )
  .option('--skipped <number>', 'number of messages before the only match', parseWhole(1), 5_000_000)
  .action(runs(() => import('./benchmarks/filters.js')))

program
  .command('expiry')
  .summary('a fresh job after a million expired ones')
  .description(
    'Measures how long expired jobs delay a fresh one on three brokers, and checks their dead letters. Needs Linux. Exits with 1 if a check fails, and with 2 if the job waits for more than a minute.',
  )
  .option('--jobs <number>', 'number of expired jobs', parseWhole(1), 1_000_000)
  .addOption(
    new Option('--order <order>', 'order of the group')
      .choices(['any', 'key', 'partition', 'time', 'fair'])
      .default('any'),
  )
  .action(runs(() => import('./benchmarks/expiry.js')))

program
  .command('results')
  .summary('fair jobs with stored results, against BullMQ')
  .description(
    'Compares a single process with BullMQ. Needs redis-server. Exits with 2 if the goal is missed.',
  )
  .option('--rounds <number>', 'number of rounds; the median is reported', parseWhole(1), 5)
  .action(runs(() => import('./benchmarks/results.js')))

program
  .command('bullmq')
  .summary('one BullMQ program on Sluice and on Redis')
  .description(
    'Drains 1 kB jobs with 64 handlers, on a single process and on a Redis server that syncs every write. Needs redis-server. Exits with 2 if Redis is faster.',
  )
  .option('--jobs <number>', 'number of jobs in a round', parseWhole(100, 1_000_000), 30_000)
  .option('--rounds <number>', 'number of alternating rounds; the median is reported', parseWhole(1), 5)
  .action(runs(() => import('./benchmarks/bullmq.js')))

program
  .command('python')
  .summary('the Python worker, against Celery and the Node library')
  .description(
    'Uses a single process. Needs redis-server. Exits with 2 if Celery is faster, or the worker command is not twice as fast as its prefork pool.',
  )
  .option('--python <program>', 'a Python with the packages celery and redis', 'python3')
  .option('--concurrency <number>', 'number of handlers or processes', parseWhole(1, 256), 16)
  .option('--rounds <number>', 'number of rounds; the median is reported', parseWhole(1), 3)
  .action(runs(() => import('./benchmarks/python.js')))

program
  .command('aborts')
  .summary('a million aborted transactions in one partition')
  .description(
    'Aborts transactions in a topic without retention, restarts the broker, and reads the topic. Exits with 2 if the database stays 100 MB larger.',
  )
  .option('--aborts <number>', 'number of aborted transactions', parseWhole(1), 1_000_000)
  .option('--producers <number>', 'number of concurrent producers', parseWhole(1), 400)
  .action(runs(() => import('./benchmarks/aborts.js')))

program
  .command('bulk-cancel')
  .summary("another topic's latency while a queue is cancelled")
  .description(
    "Cancels all waiting jobs of a topic on three brokers, and kills their leader near the end. Exits with 1 if a cancelled job runs, and with 2 if another topic's p99 more than doubles before the kill.",
  )
  .option('--jobs <number>', 'number of waiting jobs', parseWhole(50_000), 1_000_000)
  .option('--every <number>', 'cancel only every nth job, with a header filter', parseWhole(1), 1)
  .action(runs(() => import('./benchmarks/bulk-cancel.js')))

program
  .command('bulk-promote')
  .summary('the time to promote a queue of delayed jobs')
  .description(
    'Promotes all delayed jobs of a topic in a single process. Exits with 2 below 100,000 jobs per minute.',
  )
  .option('--jobs <number>', 'number of delayed jobs', parseWhole(10_000), 100_000)
  .action(runs(() => import('./benchmarks/bulk-promote.js')))

program
  .command('finished-jobs')
  .summary('counting, listing and discarding many finished jobs')
  .description(
    'Finishes the jobs of a queue in a single process, and then measures the latency of calls about them. Exits with 1 if a response is wrong, and with 2 if a median is 200 ms or more.',
  )
  .option('--jobs <number>', 'number of finished jobs', parseWhole(3000), 100_000)
  .option(
    '--discarded <number>',
    'also discard this many jobs with their acks, and exit with 2 unless memory and disk use stay level',
    parseWhole(8),
  )
  .action(runs(() => import('./benchmarks/finished-jobs.js')))

program
  .command('kept-results')
  .summary('memory use with millions of stored results')
  .description(
    'Stores results in a single process, restarts it, and reads them back. Needs Linux. Exits with 2 if the process needs 350 MB.',
  )
  .option('--large <number>', 'number of large results', parseWhole(1), 100_000)
  .option('--large-bytes <number>', 'size of a large result', parseWhole(1), 20_000)
  .option('--small <number>', 'number of small results', parseWhole(1), 3_000_000)
  .option(
    '--checked <number>',
    'results of each size that are read back, evenly spread',
    parseWhole(1),
    10_000,
  )
  .action(runs(() => import('./benchmarks/kept-results.js')))

program
  .command('stalls')
  .summary('the longest turn of every operation and background task')
  .description(
    "Runs every HTTP operation, Kafka API and background task on three brokers, alone and in a burst. Needs Linux. Exits with 1 if a turn of an event loop exceeds its limit, a request fails, a leader changes, a manager is declared down, a schedule is a second late, or another topic's publish p99 rises too much.",
  )
  .option('--only <pattern>', 'run only the cases whose names match', (text) => new RegExp(text))
  .option('--skip <pattern>', 'omit the cases whose names match', (text) => new RegExp(text))
  .option('--list', 'print the names of the cases, and run none')
  .option('--size <number>', 'jobs in a queue, which scales all data', parseWhole(100, 1_000_000), 5000)
  .option('--burst <number>', 'concurrent requests in a burst, or 0 for none', parseWhole(0, 10_000), 1000)
  .option('--cpu-seconds <number>', 'CPU time after which a burst is abandoned', parseShortSeconds, 2)
  .option('--turn-ms <number>', 'limit on the CPU time of one turn', parseWhole(1, 10_000), 150)
  .option('--no-growth', 'omit the run with a tenth of the data')
  .addOption(
    new Option('--quick', 'short for --burst 200 --cpu-seconds 0.5 --no-growth').implies({
      burst: 200,
      cpuSeconds: 0.5,
      growth: false,
    }),
  )
  .option('--profile', 'print the hottest functions of the long turns')
  .option('--checkout <folder>', 'test this built checkout or installed package instead')
  .option('--port <number>', 'port of the cluster (default: a free one)', parseWhole(1, 65_535))
  .option('--json <file>', 'also write the results to this JSON file')
  .addHelpText(
    'after',
    `
Examples:
  npm run bench -- stalls --quick
  npm run bench -- stalls --only 'retryJobs|Kafka Fetch' --profile
  npm run bench -- stalls --only delayed --burst 10000 --cpu-seconds 60 --no-growth`,
  )
  .action(runs(() => import('./benchmarks/stalls.js')))

program
  .command('steady')
  .summary('throughput and memory under sustained load')
  .description(
    'Starts a cluster, finds the peak throughput of 32 producers with 16 consumers that keep up, and then sustains a percentage of it. Prints throughput, latency and memory every minute. Exits with 1 if a request failed, or a message was duplicated or lost.',
  )
  .option('--minutes <number>', 'how long to sustain the rate', parseWhole(1, 10_080), 30)
  .option('--percent <number>', 'the sustained rate, as a percentage of the peak', parseWhole(1, 100), 70)
  .action(runs(() => import('./benchmarks/steady.js')))

program
  .command('storage')
  .summary('flush lag, and catch-up after a restart')
  .description(
    "Publishes to a running local cluster at a steady rate, shows the flush lag and the brokers' memory, and reads the messages back from PostgreSQL.",
  )
  .option('--data-dir <path>', 'data directory of the cluster', './.sluice')
  .option(
    '--rate <number>',
    `publish rate in msg/s (default: ${STEADY_RATE}, or ${CATCH_UP_RATE} with --catch-up)`,
    parseWhole(1),
  )
  .option('--messages <number>', 'total number of messages', parseWhole(1), 1_500_000)
  .option('--message-bytes <number>', 'size of a message', parseWhole(1), 100)
  .option('--batch <number>', 'messages per batch', parseWhole(1), 100)
  .option('--partitions <number>', 'partitions of the topic', parseWhole(1), 6)
  .option('--read-back <number>', 'messages to read back from a database', parseWhole(1), 1_000_000)
  .addOption(
    new Option(
      '--catch-up [way]',
      'start a cluster and measure how a restarted broker catches up (default: both ways)',
    ).choices(['log', 'snapshot']),
  )
  .option(
    '--missed <number>',
    'with --catch-up: number of messages that the broker misses',
    parseWhole(1),
    200_000,
  )
  .action(runs(() => import('./benchmarks/storage.js')))

program
  .command('streams')
  .summary('end-to-end latency with many streams')
  .description(
    'Starts a cluster, opens streams on one topic with one consumer each, and publishes at a steady rate. Reports the end-to-end latency from publish to delivery. Exits with 1 if a stream missed a message.',
  )
  .option('--streams <number>', 'number of concurrent streams', parseWhole(1, 10_000), 1000)
  .option('--rate <number>', 'publish rate in msg/s', parseWhole(1, 10_000), 50)
  .option(
    '--seconds <number>',
    'how long to publish, including five seconds of warm-up',
    parseWhole(6, 3600),
    15,
  )
  .action(runs(() => import('./benchmarks/streams.js')))

program
  .command('tail')
  .summary('tail latency of jobs, and its causes, against RabbitMQ')
  .description(
    'Publishes jobs of 1 kB at a fixed rate, and measures the time until each reaches its handler. Blames each slow job on a task that ran meanwhile. Needs Linux and rabbitmq-server. Exits with 2 if a goal is missed.',
  )
  .option('--rates <list>', 'jobs per second, one comparison each', parseRates, [60, 500])
  .option('--seconds <number>', 'duration of each measurement', parseSeconds, 300)
  .option('--warm-up <seconds>', 'duration of the warm-up before it', parseWhole(0, 600), 60)
  .option('--rounds <number>', 'number of alternating rounds; the median is reported', parseWhole(1, 100), 1)
  .addOption(
    new Option('--beside <load>', 'other work during the measurement; RabbitMQ runs only with bulk').choices(
      SIDE_LOAD_NAMES,
    ),
  )
  .option('--baseline <folder>', 'also compare with this built checkout')
  .option('--no-rabbitmq', 'omit RabbitMQ')
  .option('--no-causes', 'run the cluster without the tracer')
  .option('--json <file>', 'also write the results, the slow jobs and the traced tasks to this JSON file')
  .addHelpText(
    'after',
    `
Examples:
  npm run bench -- tail --rounds 3
  npm run bench -- tail --rates 60 --beside compaction
  npm run bench -- tail --rates 60 --seconds 120 --no-rabbitmq --baseline ../before`,
  )
  .action(runs(() => import('./benchmarks/tail.js')))

// With Commander's `isDefault`, a misspelt name would be reported as an excess argument of `cluster`.
const args = process.argv.slice(2)
const [first] = args
const isDefault = first === undefined || (first.startsWith('-') && !['-h', '--help'].includes(first))
await program.parseAsync(isDefault ? ['cluster', ...args] : args, { from: 'user' })
