import { callerOf, GuardedStreams } from '@sluice/access'
import {
  type ManagerDependencies,
  type ManagerParts,
  type ManagerRole,
  type RunningManager,
  startManager,
} from '@sluice/broker-client'
import { AttemptClock, deliveryReceipt } from '@sluice/contracts'
import { topicLineageOf } from '@sluice/metadata'
import { Confirmations } from '@sluice/service'
import { READ_MANAGER, type ReadManagerConfig } from './config.js'
import { TopicBrowser } from './browse/topic-browser.js'
import { ConsumerDirectory } from './consumer-directory.js'
import { ConsumeService } from './consume-service.js'
import { DeliveryCounts } from './consume/delivery-counts.js'
import { LongPoll } from './consume/long-poll.js'
import { confirmInPartitions } from './consume/partition-confirmations.js'
import { PartitionWatch } from './consume/partition-watch.js'
import { withinSlots } from './consume/poll-slots.js'
import { relayedConsume } from './relayed-consume.js'
import { Requeues } from './consume/requeues.js'
import { ServedPartitions } from './consume/served-partitions.js'
import { SuspectPartitions } from './consume/suspect-partitions.js'
import { ConsumerGroups } from './consumer-groups.js'
import { ConsumerOffsets } from './consumer-offsets.js'
import { JobPolls } from './jobs/job-polls.js'
import { addJobRoutes } from './jobs/job-routes.js'
import { GroupNotFound } from './group-not-found.js'
import { GroupDeletion } from './group-deletion.js'
import { GroupTakeovers } from './group-takeovers.js'
import { KafkaGroupChanges } from './kafka-group-changes.js'
import { Queues } from './queues.js'
import { KafkaGroups } from './kafka-groups.js'
import { KafkaTransactions } from './kafka-transactions.js'
import { KafkaNamesakes } from './kafka-namesakes.js'
import { DeadLetterSweep } from './leases/dead-letter-sweep.js'
import { DeadLetters } from './leases/dead-letters.js'
import { RatePermits } from './leases/rate-permits.js'
import { KeyBacklogs } from './jobs/key-backlogs.js'
import { SharedPermits } from './jobs/shared-permits.js'
import { MemberPartitions } from './leases/member-partitions.js'
import { MessageSettlement } from './leases/message-settlement.js'
import { PushWaits } from './modes/push-waits.js'
import { Redrive } from './redrive/redrive.js'
import { watchOutlets } from './responses/http-responses.js'
import { ResponseBudget } from './responses/response-budget.js'
import { addRoutes } from './routes.js'
import { ClusterStats } from './stats/cluster-stats.js'
import { describeHealth } from './stats/describe-health.js'
import { MessageStreams } from './stream/message-streams.js'
import { SharedReads } from './stream/shared-reads.js'
import { StreamCommands } from './stream/stream-commands.js'
import { WebSocketStreams } from './stream/web-socket-streams.js'

/** Fits the largest request, which acknowledges as many messages as one consume response can hold. */
const BODY_BYTES_MAX = 1024 * 1024

/** A read manager is stateless: the partitions store the consumers' offsets. */
export function startReadManager(
  config: ReadManagerConfig,
  dependencies: ManagerDependencies,
  signal?: AbortSignal,
): Promise<RunningManager> {
  return startManager(
    { kind: READ_MANAGER, config, createRole: (parts) => createRole(config, parts) },
    dependencies,
    signal,
  )
}

function createRole(config: ReadManagerConfig, parts: ManagerParts): ManagerRole {
  const { clock, random, logger, closers, time, metrics, cluster, access, processes } = parts
  const { metadata, partitions, leaseClient, activity, retries } = cluster
  const polling = withinSlots(cluster)
  const watch = new PartitionWatch({ partitions: polling, leaseClient: polling, retries })
  closers.add('partition watch', () => watch.close())
  const attemptClock = new AttemptClock(clock)
  const requeues = new Requeues({ partitions, retries, attemptClock, clock, logger })
  closers.add('requeues', () => requeues.close())
  const confirm = confirmInPartitions(partitions)
  const confirmations = new Confirmations(confirm, logger)
  closers.add('confirmations', () => confirmations.close())
  const directory = new ConsumerDirectory(metadata)
  const counts = new DeliveryCounts()
  counts.describe(metrics)
  const longPoll = new LongPoll(metadata)
  const timeoutMs = config.consumeTimeoutMs
  const responses = new ResponseBudget(timeoutMs)
  metrics.gauge(
    'sluice_queued_reads',
    'Requests that are waiting for memory for their responses',
    () => responses.waitingCount,
  )
  // Each component's constructor declares which of these it uses.
  const shared = {
    metadata,
    directory,
    partitions,
    leaseClient,
    activity,
    retries,
    longPoll,
    responses,
    counts,
    clock,
    random,
    logger,
    timeoutMs,
  }
  const deadLetters = new DeadLetters(shared)
  closers.add('dead-letter moves', () => deadLetters.close())
  const sweep = new DeadLetterSweep({ ...shared, deadLetters })
  closers.add('dead-letter sweep', () => sweep.close())
  const members = new MemberPartitions(shared)
  const { partitionTimeoutMs, responseBytesMax } = config
  const pushWaits = new PushWaits({ ...shared, members })
  const consumeService = new ConsumeService({
    ...shared,
    pushWaits,
    permits: new RatePermits({ directory, leaseClient, timeoutMs: partitionTimeoutMs }),
    watch,
    requeues,
    confirmations,
    attemptClock,
    deadLetters,
    members,
    served: new ServedPartitions(),
    suspects: new SuspectPartitions(clock),
    responseBytesMax,
    limits: { timeoutMs, partitionTimeoutMs },
  })
  const redrive = new Redrive(shared)
  const settlement = new MessageSettlement({ ...shared, members, sweep })
  const offsets = new ConsumerOffsets(shared)
  const polls = new JobPolls(partitions, timeoutMs)
  closers.add('job polls', () => polls.close())
  const reads = new SharedReads(shared)
  const streams = new MessageStreams({
    ...shared,
    leaseClient: polling,
    reads,
    consumeService,
    watch,
    members,
  })
  metrics.gauge(
    'sluice_open_streams',
    'Open message streams, over Server-Sent Events or WebSocket',
    () => streams.openCount,
  )
  const namesakes = new KafkaNamesakes(shared)
  const takeovers = new GroupTakeovers({ ...shared, offsets })
  const groups = new ConsumerGroups({ ...shared, offsets, namesakes, takeovers, members })
  const { expectsFaultTolerance } = config
  const stats = new ClusterStats({ ...shared, expectsFaultTolerance, processes })
  describeHealth(metrics, () => stats.health())
  closers.add('statistics', () => stats.close())
  const guarded = new GuardedStreams(access)
  closers.add('access checks of streams', () => guarded.close())
  return {
    bodyLimitBytes: BODY_BYTES_MAX,
    start: () => {
      sweep.start()
      stats.start()
    },
    relayedRoutes: relayedConsume(consumeService, confirmations, { settlement, offsets }),
    undelivered: (receipt) => consumeService.undelivered(deliveryReceipt.decode(receipt)),
    confirm: ({ isSent, receipts }) =>
      confirm({ isSent, receipts: receipts.map((receipt) => deliveryReceipt.decode(receipt)) }),
    onProcessReports: (reports) => processes.record(reports),
    clusterTime: () => (time.clusterClock.isAgreed ? clock.now() : undefined),
    attemptClock,
    serve: ({ app, browsers, secret, relay, admission }) => {
      responses.outlets = watchOutlets(app, relay)
      responses.admission = admission
      const commands = new StreamCommands({ offsets, settlement, logger })
      const webSockets = new WebSocketStreams({
        streams,
        commands,
        browsers,
        secret,
        access,
        guarded,
        logger,
      })
      webSockets.attach(app.server)
      closers.add('WebSocket streams', () => webSockets.close())
      closers.add('long polls', () => longPoll.stop())
      app.addHook('onError', (request, _reply, error, done) => {
        if (error instanceof GroupNotFound) error.nameGroups(metadata.state, callerOf(request))
        done()
      })
      addRoutes(app, {
        browser: new TopicBrowser(shared),
        consumeService,
        confirmations,
        offsets,
        groups,
        deletion: new GroupDeletion({ ...shared, offsets, takeovers }),
        queues: new Queues({ ...shared, offsets, groups, namesakes, takeovers }),
        keyBacklogs: new KeyBacklogs(shared),
        kafkaChanges: new KafkaGroupChanges(shared),
        kafkaGroups: new KafkaGroups(shared),
        transactions: new KafkaTransactions({ ...shared, stats }),
        stats,
        streams,
        guarded,
        sharedPermits: new SharedPermits(metadata, partitionTimeoutMs),
        settlement,
        redrive,
        members,
        directory,
        groupOf: (consumerId) => metadata.state.consumer(consumerId)?.groupName,
        clusterId: () => metadata.state.originId,
        lineage: (topic) => topicLineageOf(metadata.state, topic),
      })
      addJobRoutes(app, { cluster, clock, directory, longPoll, polls, responses, timeoutMs })
      app.get('/clock', () => ({ ...time.report, lateMessages: counts.lateMessages }))
    },
  }
}
