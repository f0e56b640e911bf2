import { findMutant, type Mutant } from './mutant.js'
import { TRANSACTION_MUTANTS } from './transaction-mutants.js'

const LOSSES = ['lost', 'invented', 'replicas-differ', 'offsets'] as const
/** The checks that fail when a broker detects corrupt state, exits, and cannot restart. */
const STUCK = ['recovery', 'convergence'] as const

const FORGET_RUNS = ['const position = this.#ring.find(id);', 'const position = undefined;'] as const

/** Bugs that brokers have had or could have. The checks must catch each of them. */
export const MUTANTS: readonly Mutant[] = [
  {
    id: 'acknowledges-before-sync',
    bug: 'The write-ahead log reports writes as durable without an fsync.',
    changes: [
      { file: 'libs/raft/dist/wal/writer.js', find: 'await writeDurably(', replace: 'await writeWhole(' },
    ],
    faults: ['power-loss'],
    caughtBy: [...LOSSES, ...STUCK],
  },
  {
    id: 'acknowledges-before-commit',
    bug: 'A publish is acknowledged when the leader has appended the batch, before a majority has it.',
    changes: [
      {
        file: 'libs/broker/dist/replica/partition-appends.js',
        find: 'projection.appended(index, identity, plan.baseOffset, entries, principal);',
        replace: `projection.appended(index, identity, plan.baseOffset, entries, principal);
        decided.catch(() => undefined);
        return this.#produced(plan.baseOffset, header.recordCount, { duplicate: false });`,
      },
    ],
    faults: ['cut-both', 'kill-one', 'kill-all'],
    caughtBy: LOSSES,
  },
  {
    id: 'commits-without-majority',
    bug: 'The leader commits entries without waiting for any follower.',
    changes: [
      {
        file: 'libs/raft/dist/core/replication.js',
        find: 'voter === this.#state.id ? this.#state.log.durableIndex : this.progress(voter).match',
        replace: 'this.#state.log.durableIndex',
      },
    ],
    faults: ['cut-both', 'kill-one', 'pause-one'],
    caughtBy: [...LOSSES, ...STUCK],
  },
  {
    id: 'applies-twice',
    bug: 'After a restart, the last entries are applied twice.',
    changes: [
      {
        file: 'libs/partition/dist/state.js',
        find: 'this.#appliedIndex = snapshot?.appliedIndex ?? 0;',
        replace: 'this.#appliedIndex = Math.max(0, (snapshot?.appliedIndex ?? 0) - 3);',
      },
    ],
    faults: ['kill-one', 'kill-all'],
    caughtBy: [...LOSSES, ...STUCK],
  },
  {
    id: 'forgets-applied-index',
    bug: 'A restarted replica applies its log from the start, on top of what the database holds.',
    changes: [
      {
        file: 'libs/broker/dist/placement/replica-set.js',
        find: 'applied: snapshot?.appliedIndex ?? 0,',
        replace: 'applied: 0,',
      },
    ],
    faults: ['kill-one', 'kill-all'],
    caughtBy: [...LOSSES, ...STUCK],
  },
  {
    id: 'purges-too-early',
    bug: 'The log is truncated up to the commit index, even if the database does not have those entries.',
    changes: [
      {
        file: 'libs/broker/dist/retention/log-truncation.js',
        find: 'truncate(group, flushedIndex);',
        replace: 'truncate(group, group.commit);',
      },
      {
        file: 'libs/broker/dist/retention/log-truncation.js',
        find: 'truncate(group, flusher.snapshotIndex);',
        replace: 'truncate(metadata.group, metadata.group.commit);',
      },
    ],
    faults: ['postgres-stop-all', 'kill-all'],
    caughtBy: [...LOSSES, ...STUCK],
  },
  {
    id: 'stale-leader-answers',
    bug: 'A deposed leader serves stale reads to consumers.',
    changes: [
      {
        file: 'libs/broker/dist/replica/partition-leader.js',
        find: 'barrier() {',
        replace: 'barrier() { return new Promise((resolve) => setImmediate(resolve));',
      },
      { file: 'libs/raft/dist/core/replication.js', find: 'return active;', replace: 'return true;' },
    ],
    faults: ['cut-both', 'pause-one'],
    caughtBy: ['consumer-went-back', 'consumer-skipped', 'consumer-wrong-message', 'consumer-told-empty'],
  },
  {
    id: 'reuses-offsets',
    bug: 'A new leader assigns offsets before it has applied the entries of earlier leaders.',
    changes: [
      {
        file: 'libs/broker/dist/replica/partition-replica.js',
        find: 'this.#limits.counts.elections++;',
        replace: 'this.#leader = new Leader(this, this.#state, this.#limits);',
      },
    ],
    faults: ['kill-one', 'pause-one', 'cut-both'],
    caughtBy: [...LOSSES, ...STUCK, 'same-place', 'duplicate'],
  },
  {
    id: 'forgets-producer-sequences',
    bug: 'A resent batch is stored twice.',
    changes: [
      {
        file: 'libs/partition/dist/dedup/producer-sequence.js',
        find: 'if (known === undefined ||',
        replace: 'if (true ||',
      },
      // Otherwise the message ids would still deduplicate the batch.
      {
        file: 'libs/partition/dist/dedup/duplicate-window.js',
        find: FORGET_RUNS[0],
        replace: FORGET_RUNS[1],
      },
    ],
    faults: ['kill-one', 'pause-one', 'cut-outgoing', 'cut-both'],
    caughtBy: ['duplicate', 'wrong-refusal'],
  },
  {
    id: 'forgets-message-ids',
    bug: 'A message that is retried through another write manager is stored twice.',
    changes: [
      {
        file: 'libs/partition/dist/dedup/duplicate-window.js',
        find: FORGET_RUNS[0],
        replace: FORGET_RUNS[1],
      },
    ],
    faults: ['kill-write-manager', 'kill-load-balancer', 'kill-front'],
    caughtBy: ['duplicate', 'wrong-refusal'],
  },
  {
    id: 'forgets-cursors',
    bug: 'A restarted replica loses all consumer offsets.',
    changes: [
      {
        file: 'libs/persistence/dist/partition-state/partition-store.js',
        find: '...parts,',
        replace: '...parts, cursors: [],',
      },
    ],
    faults: ['kill-all', 'rolling-restart'],
    caughtBy: ['consumer-went-back', 'consumer-skipped', ...STUCK],
  },
  {
    id: 'forgets-grants',
    bug: 'A consume request that is retried after a lost response gets the next messages instead of the same ones.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/cursor.js',
        find: 'const end = requestId.charCodeAt(requestId.length - 1);',
        replace: "const end = 'never';",
      },
    ],
    faults: ['kill-one', 'pause-one', 'cut-outgoing', 'kill-read-manager', 'kill-load-balancer'],
    caughtBy: ['consumer-skipped'],
  },
  {
    id: 'releases-what-others-hold',
    bug: 'A read manager requeues messages that another read manager has delivered since.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/cursor.js',
        find: 'if (!isHeldBy(held.holder, operation) || operation.from >= held.to)',
        replace: 'if (operation.from >= held.to)',
      },
    ],
    faults: ['kill-one', 'pause-one', 'cut-outgoing', 'pause-read-manager', 'kill-load-balancer'],
    caughtBy: ['consumer-went-back'],
  },
  {
    id: 'forgets-acknowledgements',
    bug: 'A per-message ack succeeds, but has no effect.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/lease-table.js',
        find: 'if (jobs === undefined && !isFailure(range))',
        replace: 'if (!isFailure(range)) return this.add(range); if (false)',
      },
    ],
    faults: ['kill-read-manager'],
    caughtBy: ['lease-after-acknowledgement'],
  },
  {
    id: 'acknowledges-too-much',
    bug: 'An ack of one message also acknowledges the adjacent messages of the same lease.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/lease-table.js',
        find: 'const range = this.cutOut(lease, from, to)',
        replace:
          "const range = settlement.kind === 'acknowledge' ? this.cutOut(lease, 0, Infinity) : this.cutOut(lease, from, to)",
      },
    ],
    faults: ['kill-read-manager', 'kill-one'],
    caughtBy: ['lease-lost'],
  },
  {
    id: 'ends-leases-early',
    bug: 'Messages are redelivered to another worker long before their lease expires.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/lease.js',
        find: 'return until <= now ||',
        replace: 'return until <= now + 2500 ||',
      },
    ],
    faults: ['kill-read-manager', 'kill-one'],
    caughtBy: ['lease-shared'],
  },
  {
    id: 'forgets-open-keys',
    bug: 'A message does not wait for the previous message with the same key.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/consumer-leases.js',
        find: 'return this.#index.holderOfKey(key) !== undefined;',
        replace: 'return false;',
      },
    ],
    faults: ['kill-read-manager', 'kill-one'],
    caughtBy: ['lease-key-order'],
  },
  {
    id: 'forgets-outcomes',
    bug: 'A restarted broker does not load the results and cancellations of jobs.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/lease-table.js',
        find: '.load(outcomeLog, outcomes, cursor)',
        replace: '',
      },
    ],
    faults: ['kill-all', 'rolling-restart'],
    caughtBy: ['job-changed'],
  },
  {
    id: 'drops-what-the-database-refuses',
    bug: 'A failed database transaction is treated as flushed.',
    changes: [
      {
        file: 'libs/broker/dist/replica/partition-flusher.js',
        find: `await this.#flush(shares);
                if (`,
        replace: `await this.#flush(shares).catch(() => undefined);
                if (`,
      },
    ],
    faults: ['postgres-stop-all', 'kill-all'],
    caughtBy: [...LOSSES, ...STUCK],
  },
  {
    id: 'skips-a-batch',
    bug: 'One batch in a hundred never reaches the database of one broker, and replicas are not compared.',
    changes: [
      {
        // The background replica check would repair the difference within seconds.
        file: 'libs/broker/dist/verification/replica-check-rounds.js',
        find: 'async checkNext() {',
        replace: 'async checkNext() {\n        return;',
      },
      {
        file: 'libs/persistence/dist/partition-state/delta-writer.js',
        find: 'const { inserts, totals } = gatherBatches(fresh, stored, slice);',
        // Simulated brokers have no `process.env`, so each skips its own batches.
        replace: `for (const delta of fresh)
        for (let at = delta.batches.length - 1; at >= 0; at--)
            if (Math.random() < 0.01 && (process.env.BROKER_ID ?? '2') === '2') delta.batches.splice(at, 1);
    const { inserts, totals } = gatherBatches(fresh, stored, slice);`,
      },
    ],
    faults: ['kill-write-manager'],
    caughtBy: [...LOSSES, ...STUCK],
  },
  {
    id: 'deletes-too-much',
    bug: 'Retention keeps only half of the configured messages.',
    changes: [
      {
        file: 'libs/persistence/dist/retention-start.js',
        find: 'await startByCount(batches, { groupId, state, messages })',
        replace: 'await startByCount(batches, { groupId, state, messages: messages / 2 })',
      },
    ],
    faults: ['kill-write-manager'],
    caughtBy: ['deleted-too-much'],
  },
  {
    id: 'believes-an-emptied-database',
    bug: 'A broker accepts a database that lacks entries already truncated from the log.',
    changes: [
      {
        file: 'libs/broker/dist/copying/database-recovery.js',
        find: 'if (index < log.compactedIndex)',
        replace: 'if (false)',
      },
    ],
    faults: ['postgres-emptied', 'postgres-restored'],
    caughtBy: [...LOSSES, ...STUCK],
  },
  {
    id: 'gives-ids-twice',
    bug: 'Two producers get the same id.',
    changes: [
      {
        file: 'libs/metadata/dist/state/actor-commands.js',
        find: 'id: tables.nextIds.producer++',
        replace: 'id: (tables.nextIds.producer += 0.5, Math.floor(tables.nextIds.producer))',
      },
    ],
    faults: ['kill-write-manager'],
    caughtBy: ['metadata-ids', 'metadata-lost', 'metadata-differs'],
  },
  ...TRANSACTION_MUTANTS,
]

export function mutantById(id: string): Mutant {
  return findMutant(MUTANTS, id)
}
