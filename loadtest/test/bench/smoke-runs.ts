import type { LocalCluster } from '@sluice/e2e'

/** A command line after the benchmark's name. A function receives a cluster that is already running. */
export type SmokeRun = string | ((cluster: LocalCluster) => string)

const urlOf = ({ port }: LocalCluster): string => `--url http://127.0.0.1:${port}`

/** The smallest run of each benchmark, and of each mode that has checks of its own. */
export const SMOKE_RUNS: Readonly<Record<string, readonly SmokeRun[]>> = {
  aborts: ['--aborts 40 --producers 4'],
  ageing: ['--rounds 1'],
  api: [
    (cluster) => `${urlOf(cluster)} --connections 2 --seconds 1`,
    '--peers none --workloads publish-64-1kb,workers-prefetch-1kb,latency --rounds 1 --seconds 1 --warm-up 0 --json /dev/null',
  ],
  behind: ['--times 1 --recent-bytes 65536 --seconds 1 --rows bulk-1'],
  bounds: [
    (cluster) => `${urlOf(cluster)} --connections 2 --seconds 1 --topics 2 --partitions 1 --actors 10`,
  ],
  'bulk-cancel': ['--jobs 50000 --every 2'],
  'bulk-promote': ['--jobs 10000'],
  'finished-jobs': ['--jobs 3000 --discarded 800'],
  bullmq: ['--jobs 100 --rounds 1'],
  delays: ['--waiting 100 --released 5000'],
  disk: ['--megabytes 2 --message-bytes 100000'],
  expiry: ['--jobs 500'],
  fairness: ['--jobs 2000 --rounds 1'],
  filters: ['--rounds 1 --skipped 1000'],
  footprint: [''],
  growth: ['--times 1 --rounds 1 --seconds 1', '--registrations 1000 --rounds 1 --seconds 1'],
  instructions: ['--no-valgrind --workloads job'],
  jobs: ['--rounds 1'],
  kafka: ['--rounds 1 --seconds 0.1'],
  'kept-results': ['--large 10 --small 200 --checked 20'],
  leases: ['--messages 500 --backing-off 100'],
  outbox: [''],
  oversized: ['--only Metadata|extend.ack_ids'],
  planner: [''],
  priorities: ['--jobs 100 --rounds 1 --small 100 --partitions 2 --backlog 30000 --waiting 10000'],
  python: ['--rounds 1 --concurrency 2'],
  results: ['--rounds 1'],
  steady: ['--minutes 1'],
  storage: [
    ({ dataDirectory }) =>
      `--data-dir ${dataDirectory} --messages 1000 --rate 1000 --partitions 1 --read-back 1000`,
    '--catch-up log --missed 1000 --rate 1000 --partitions 1',
  ],
  streams: ['--streams 4 --rate 10 --seconds 6'],
  tail: ['--rates 20 --seconds 2 --warm-up 1 --no-rabbitmq'],
  transactions: ['--rounds 1 --seconds 0.1'],
}

/** The benchmarks whose smoke runs are test files of their own, in `loadtest/test`. */
export const OWN_SMOKE_TESTS: Readonly<Record<string, string>> = {
  cluster: 'bench/bench.test.ts',
  stalls: 'stalls/sample.test.ts',
}
