import Sequencer from '@jest/test-sequencer'

/** Slow test files: drills, simulations, and tests that wait for servers or timeouts. */
const LONG = [
  /e2e\/test\/.+\/(real-input|bank|forced-recovery|documented-examples|backup|mixed-.+|package|docker-image)\.test/,
  /e2e\/test\/.+\/(drivers|grown-.+|git-install|released-(backups|client|data|examples|guides|outputs)|leaving-readers|requests)\.test/,
  /e2e\/test\/.+\/(single|test-broker|ageing|large-metadata|damage-repair|installations|raise-at-start)\.test/,
  /e2e\/test\/.+\/(machines|oversized|http-lists|large-messages)\.test/,
  /e2e\/test\/.+\/(bullmq-on-redis|command-line|inbox|online-backup|operator-commands|upgraded-.+)\.test/,
  /e2e\/test\/simulated\/.+\/(broken-link|kill-leader|many-discards|replay|slow-storage|workers)\.test/,
  /e2e\/test\/(faults\/lost-database|kafka\/(clients|rolling-restarts)|python\/(applications|client|worker-contract))\.test/,
  /\.browser\.ts$/,
  /(examples\/.+\/(failover|proof)|bench\/(bench|smoke-.))\.test/,
  /(postgres-server|sim|simulation|wal\/crash|wal\/decode|client\/test\/publish|log-server\/test\/http)(\.medium)?\.test/,
]

const rankOf = ({ path }) => (LONG.some((pattern) => pattern.test(path)) ? 0 : 1)

/**
 * Files that run from the build share its loaded and optimised code, until their worker is restarted. They therefore run
 * one after another, at the end. The simulated ones come last, because they are short and never wait.
 */
function groupOf({ context: { config } }) {
  const project = config.displayName?.name
  if (project === 'simulated') return 2
  return project === 'slow' && config.testEnvironmentOptions.sharesClasses ? 1 : 0
}

/**
 * Starts slow files first, so that the run does not end with one worker on a slow file. Jest normally uses the
 * durations of the last run, but in a fresh clone it knows only the file sizes.
 */
export default class LongFirstSequencer extends Sequencer {
  /** Deals the files out in round-robin order, so that each shard gets its share of the slow files and of each area. */
  shard(tests, { shardCount, shardIndex }) {
    return tests
      .toSorted((a, b) => rankOf(a) - rankOf(b) || (a.path < b.path ? -1 : 1))
      .filter((_, at) => at % shardCount === shardIndex - 1)
  }

  sort(tests) {
    const sorted = super.sort(tests)
    const knowsDurations = sorted.every(({ duration }) => duration !== undefined)
    return sorted.toSorted((a, b) => groupOf(a) - groupOf(b) || (knowsDurations ? 0 : rankOf(a) - rankOf(b)))
  }
}
