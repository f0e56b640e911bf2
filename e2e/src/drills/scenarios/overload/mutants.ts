import type { Mutant } from '../../chaos/mutant.js'

/** Each of these reverts the fix of a real bug. Its `faults` name the load that shows it. */
export const OVERLOAD_MUTANTS: readonly (Omit<Mutant, 'faults'> & { readonly faults: readonly string[] })[] =
  [
    {
      id: 'polls-share-the-limit',
      bug: "Long polls count against the load balancer's limit for publishes, so waiting workers block their own jobs.",
      changes: [
        {
          file: 'libs/load-balancer/dist/forwarding/forwarder.js',
          find: "waits ? (rule.isCommonPath ? 'polling' : 'watching') : rule.kind",
          replace: "rule.isCommonPath ? 'common' : rule.kind",
        },
      ],
      faults: ['waiters'],
      caughtBy: ['bystander-delayed', 'request-stuck'],
    },
    {
      id: 'builds-every-response',
      bug: 'Responses are built without reserving their bytes, and again after a timeout or a full write buffer.',
      changes: [
        {
          file: 'libs/read-manager/dist/responses/response-budget.js',
          find: 'bytesMax: 48 * 1024 * 1024',
          replace: 'bytesMax: 2 ** 40',
        },
        {
          file: 'libs/broker/dist/delivery/response-room.js',
          find: 'tightBytes: 32 * MIB',
          replace: 'tightBytes: Infinity',
        },
        {
          file: 'libs/rpc/dist/request-responder.js',
          find: 'backlog.trySend(frame, sizeBytes) ||',
          replace: "connection.send(frame) || connection.close(new Error('the write buffer is full')) ||",
        },
        {
          file: 'libs/read-manager/dist/consume/pass.js',
          find: 'isAlone ? this.timeLeftMs : limits.partitionTimeoutMs',
          replace: 'limits.partitionTimeoutMs',
        },
      ],
      faults: ['reads'],
      caughtBy: ['request-failed', 'work-multiplied'],
    },
    {
      id: 'heartbeats-follow-payloads',
      bug: 'Heartbeats share one connection with an unlimited number of appends, so a burst causes elections.',
      changes: [
        {
          file: 'libs/broker/dist/peer-link.js',
          find: '!this.main.isLoaded',
          replace: 'true',
        },
        {
          file: 'libs/broker/dist/broker-peers.js',
          find: 'windowOf(peer) {',
          replace: 'windowOf(peer) { return undefined;',
        },
        {
          file: 'libs/broker/dist/rpc/rpc-server.js',
          find: 'receiving(method, peer) {',
          replace: 'receiving(method, peer) { return;',
        },
      ],
      faults: ['burst'],
      caughtBy: ['needless-elections'],
    },
    {
      id: 'asks-for-each-partition',
      bug: 'Each slow request asks for its own leader, and retries without a budget, so a failover multiplies the load.',
      changes: [
        {
          file: 'libs/broker-client/dist/partition-leaders.js',
          find: 'this.#inquiries.watch(',
          replace: 'new LeaderInquiries(this.#parts.links).watch(',
        },
        {
          file: 'libs/broker-client/dist/retry-budget.js',
          find: 'return this.#tokens.take(1);',
          replace: 'return true;',
        },
      ],
      faults: ['failover'],
      caughtBy: ['throughput-collapsed', 'work-multiplied', 'request-stuck'],
    },
  ]
