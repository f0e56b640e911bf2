import Type, { type TProperties } from 'typebox'
import { DURABILITIES } from '@sluice/domain'
import type { SCHEMAS } from './schemas.js'

/*
 * What the public calls answer with success, as JSON Schema. The tests of the managers check every answer that they get
 * against these.
 */

const STRICT = { additionalProperties: false }
const Count = (description: string) => Type.Integer({ minimum: 0, description })
const Id = (description: string) => Type.Integer({ minimum: 1, description })
const Moment = (description: string) => Type.String({ format: 'date-time', description })
const PartitionName = Type.String({ description: 'Such as orders.1' })
const Timestamp = Type.Integer({ description: 'Milliseconds since 1970' })
const Text = Type.String({ description: 'For people; may change' })

/** An answer with a sentence for people. */
const told = (fields: TProperties) =>
  Type.Object({ status: Type.Literal('success'), ...fields, message: Text }, STRICT)

/** An answer without one. */
const plain = (fields: TProperties) => Type.Object({ status: Type.Literal('success'), ...fields }, STRICT)

const topicFields = {
  name: Type.String(),
  partitions: Type.Array(PartitionName, { description: 'Those that take messages' }),
  closing: Type.Array(PartitionName, {
    description: 'Those that take none any more, and go once they are read or expired',
  }),
  key_partitions: Id('Messages with a key go to so many partitions, the first ones'),
  growth: Type.Optional(Type.String({ description: 'Absent: what the cluster does' })),
  growth_limit: Type.Optional(Type.Integer()),
  partitions_max: Type.Optional(Type.Integer()),
  replication_factor: Id('Replicas of each partition'),
  retention_ms: Type.Optional(Type.Integer({ description: 'Absent, as the next two: no limit' })),
  retention_bytes: Type.Optional(Type.Integer()),
  retention_messages: Type.Optional(Type.Integer()),
  retention_by_key: Type.Optional(
    Type.Literal(true, { description: 'Absent: all messages of a key are kept' }),
  ),
  dedup_window_ms: Type.Optional(Type.Integer({ description: 'Absent: 600000' })),
  message_bytes_max: Type.Optional(Type.Integer({ description: 'Absent: what the cluster allows' })),
  acks: Type.Optional(Type.Enum(DURABILITIES, { description: 'Absent: quorum' })),
  created_at: Moment('When it was made'),
}
const Topic = told({ topic: Type.String(), ...topicFields })

const storedFields = {
  partition: PartitionName,
  offset: Count('Its place in the partition'),
  timestamp: Timestamp,
  duplicate: Type.Optional(Type.Literal(true, { description: 'An earlier call has stored it' })),
}

const durability = Type.Enum(DURABILITIES, {
  description:
    'quorum: a majority of the replicas has all messages on disk. leader: of some, perhaps only the leader of their partition does',
})

const deliveredFields = {
  partition: PartitionName,
  offset: Count('Its place in the partition'),
  timestamp: Timestamp,
  clock_offset_ms: Type.Optional(
    Type.Number({ description: 'What is to be added to the timestamp, as the producer said' }),
  ),
  dedup_key: Type.Optional(Type.String({ description: 'As the producer sent it' })),
  message: Type.Optional(Type.String({ description: 'The text of the message' })),
  message_base64: Type.Optional(
    Type.String({ contentEncoding: 'base64', description: 'Instead of message, where it is not text' }),
  ),
  key: Type.Optional(Type.String()),
  key_base64: Type.Optional(
    Type.String({ contentEncoding: 'base64', description: 'Instead of key, where it is not text' }),
  ),
  headers: Type.Optional(Type.Record(Type.String(), Type.String())),
  ack_id: Type.Optional(
    Type.String({ description: 'With ack: each. For POST /consumer/ack, nack, release and extend' }),
  ),
  late: Type.Optional(
    Type.Literal(true, { description: 'With order: time. Messages with later times were delivered before' }),
  ),
  delivery_count: Type.Optional(
    Type.Integer({
      minimum: 1,
      description: 'With ack: each. How often it was delivered, this time included',
    }),
  ),
  last_attempt: Type.Optional(
    Type.Literal(true, {
      description: 'With ack: each. The final attempt at a message that has failed before: process it alone',
    }),
  ),
}
const lease_ms = Type.Optional(
  Type.Integer({ minimum: 1, description: 'With ack: each. Duration of the leases, in milliseconds' }),
)
const held = Type.Optional(
  Type.Literal(true, { description: 'With order: time. There are messages, which wait for earlier ones' }),
)
const skipped = Type.Optional(
  Type.Record(Type.String(), Type.Integer({ minimum: 1 }), {
    description: 'Messages that were deleted before the consumer read them, by partition',
  }),
)
const Paused = told({ consumer_id: Id('The consumer'), topic: Type.String(), paused: Type.Boolean() })
const Delivered = Type.Union([
  Type.Object(
    { status: Type.Literal('success'), ...deliveredFields, lease_ms, skipped },
    { ...STRICT, title: 'One message' },
  ),
  Type.Object(
    {
      status: Type.Literal('success'),
      count: Count('How many messages there are'),
      messages: Type.Array(Type.Object(deliveredFields, STRICT)),
      lease_ms,
      skipped,
      held,
      last_attempt_waits: Type.Optional(
        Type.Literal(true, { description: 'A last attempt waits for a worker that holds no other message' }),
      ),
      paused: Type.Optional(
        Type.Literal(true, { description: 'The consumer gets nothing new until it is resumed' }),
      ),
    },
    { ...STRICT, title: 'With max_messages' },
  ),
])
const cursor = Count('Offset of the next message that the consumer is given')

const moveFields = {
  partition: PartitionName,
  from: Type.Array(Id('Broker')),
  to: Type.Array(Id('Broker')),
  bytes: Count('About what is copied'),
}
const planFields = {
  moves_total: Count('Moves of the plan; the first 1000 are listed'),
  bytes: Count('What all moves copy, about'),
  expected_ms: Count('How long that takes, about'),
}
const Plan = told({
  rebalance_id: Id('Of the plan'),
  reason: Type.String({ description: 'Such as asked-for or broker-dead' }),
  broker_id: Type.Optional(Id('The broker that it is about')),
  state: Type.String({ description: 'running, done or cancelled' }),
  started_at: Moment('When it began'),
  ended_at: Type.Optional(Moment('When it ended')),
  ...planFields,
  moves_by_state: Type.Record(Type.String(), Type.Integer()),
  bytes_done: Count('Copied so far'),
  moves: Type.Array(
    Type.Object(
      {
        ...moveFields,
        state: Type.String({ description: 'waiting, moving, done, undoing, undone, failed or skipped' }),
        since: Moment('When the state began'),
        reason: Type.Optional(Type.String()),
      },
      STRICT,
    ),
  ),
})

const orNull = (schema: Type.TSchema) => Type.Union([schema, Type.Null()])
const FlushStall = Type.Object(
  {
    duration_ms: Count('How long the flush has been stalled'),
    reason: Type.String({ description: 'The error of the last attempt' }),
    partitions: Type.Array(Type.String(), {
      description:
        'Up to 100 partitions whose rows the database rejects; empty when no partition is at fault',
    }),
  },
  {
    ...STRICT,
    description: 'Present while a broker cannot write to its database. The data is safe in its log',
  },
)
const Broker = Type.Object(
  {
    broker_id: Id('Never used again'),
    host: Type.String(),
    port: Type.Integer(),
    rack: Type.String(),
    status: Type.Enum(['alive', 'dead']),
    last_seen: Moment('Its last sign of life'),
    state: Type.String({ description: 'joining, active, maintenance, removing or evicted' }),
    replicas: Count('Replicas that it holds'),
    preferred: Count('Partitions that it is to lead'),
    leads: orNull(Count('Partitions that it leads')),
    appended: orNull(Count('Messages that those have ever taken')),
    lag: Count('Entries that leaders have committed and it does not have yet'),
    version: orNull(Type.String()),
    disk: orNull(Type.Object({ free_bytes: Type.Integer(), total_bytes: Type.Integer() }, STRICT)),
    flush_stall: Type.Optional(FlushStall),
  },
  { ...STRICT, description: 'null is what only the broker could tell, when it does not answer' },
)
const Removed = told({ broker_id: Id('The broker that goes') })
const Settings = told({
  dead_after_ms: Type.Object(
    { broker: Type.Integer(), producer: Type.Integer(), consumer: Type.Integer() },
    STRICT,
  ),
  rebuild_after_ms: Type.Integer(),
  replication_factor: Id('Of topics that name none'),
  partitions_per_topic_max: Id('A topic has no more'),
  feature_level: Id('What the cluster may write'),
})

const accessKeyFields = {
  key_id: Type.String({ description: 'The part of the key that is no secret' }),
  name: orNull(Type.String()),
  scopes: Type.Array(Type.String()),
  created_at: Moment('When it was made'),
  expires_at: orNull(Moment('When it becomes invalid')),
  calls_per_second: orNull(Type.Integer({ description: 'null: no limit' })),
  burst: orNull(Type.Integer({ description: 'Calls at once after a pause' })),
}

const ConsumerSettings = Type.Object(
  {
    auto_offset_reset: Type.String(),
    lease_ms: Type.Optional(Type.Integer()),
    deliveries_max: Type.Optional(Type.Integer()),
    dead_letter_topic: Type.Optional(Type.String()),
    on_dead_letter: Type.Optional(Type.String()),
    retry_delay_ms: Type.Optional(Type.Integer()),
    retry_backoff: Type.Optional(Type.String()),
    retry_delay_max_ms: Type.Optional(Type.Integer()),
    retry_jitter: Type.Optional(Type.Boolean()),
    order: Type.Optional(Type.String()),
    window_ms: Type.Optional(Type.Integer()),
  },
  { ...STRICT, description: 'The effective settings. All but auto_offset_reset need ack: each' },
)
const groupFields = {
  topic: Type.String(),
  consumer_id: Id('That all readers of the group share'),
  ack: Type.String(),
  paused: Type.Boolean(),
  settings: ConsumerSettings,
}
/** Only for ack: each, and absent while a broker of version 0.3.0 leads a partition. */
const leaseCountFields = {
  undelivered: Type.Optional(Count('Messages that no worker has attempted, including blocked ones')),
  leased: Type.Optional(Count('Messages that workers hold')),
  backing_off: Type.Optional(Count('Nacked messages that are waiting for a retry')),
  blocked: Type.Optional(Count('Messages that are waiting for an earlier message of their key')),
  parked: Type.Optional(Count('Dead letters that block their key or partition')),
}
const Positions = Type.Array(
  Type.Object(
    {
      partition: PartitionName,
      cursor,
      end: Count('Offset that the next message of the partition gets'),
      lag: Count('Messages left in the partition'),
      ...leaseCountFields,
    },
    STRICT,
  ),
)

const readersFields = {
  members: Type.Optional(
    Type.Array(Type.Object({ member: Type.String(), partitions: Type.Array(PartitionName) }, STRICT), {
      description: 'With order: partition. Who reads what',
    }),
  ),
  moves: Type.Optional(
    Type.Array(
      Type.Object(
        {
          partition: PartitionName,
          from: Type.Optional(Type.String()),
          to: Type.String(),
          at: Type.Integer({ description: 'Milliseconds since 1970' }),
          why: Type.String(),
        },
        STRICT,
      ),
      { description: 'Partitions that were given to another member lately' },
    ),
  ),
}

export const ANSWERS = {
  createTopic: Topic,
  listTopics: told({
    topics: Type.Array(Type.String(), { description: 'Names' }),
    details: Type.Array(Type.Object(topicFields, STRICT)),
  }),
  getTopic: Topic,
  alterTopic: Topic,
  deleteTopic: told({ topic: Type.String() }),
  addPartition: told({ partition: PartitionName }),
  registerProducer: told({ producer_id: Id('For produce calls'), topic: Type.String() }),
  deregisterProducer: told({ producer_id: Id('The producer'), topic: Type.String() }),
  produce: Type.Union([
    Type.Object(
      { status: Type.Literal('success'), ...storedFields, durability, message: Text },
      { ...STRICT, title: 'One message' },
    ),
    Type.Object(
      {
        status: Type.Literal('success'),
        count: Count('How many messages there are'),
        durability,
        messages: Type.Array(Type.Object(storedFields, STRICT), { description: 'In the order of the call' }),
        message: Text,
      },
      { ...STRICT, title: 'With messages' },
    ),
  ]),
  registerConsumer: told({
    consumer_id: Id('For consume calls'),
    topic: Type.String(),
    group: Type.Optional(Type.String()),
    settings: Type.Optional(ConsumerSettings),
  }),
  listGroups: told({
    groups: Type.Array(Type.Object({ group: Type.String(), ...groupFields }, STRICT), {
      description: 'One for each topic that a group reads',
    }),
  }),
  getGroup: told({
    group: Type.String(),
    topics: Type.Array(
      Type.Object(
        {
          ...groupFields,
          lag: Count('Messages left in all partitions'),
          ...leaseCountFields,
          partitions: Positions,
          ...readersFields,
        },
        STRICT,
      ),
    ),
  }),
  alterGroup: told({ group: Type.String(), topics: Type.Array(Type.Object(groupFields, STRICT)) }),
  deregisterConsumer: told({ consumer_id: Id('The consumer'), topic: Type.String() }),
  pauseConsumer: Paused,
  resumeConsumer: Paused,
  consumeByBody: Delivered,
  consumeByQuery: Delivered,
  stream: Type.String({
    description:
      'Each message is an event whose data is what consume calls answer for it. The events ready, skipped, expired and ' +
      'failure say where the stream begins, what was deleted unread, and why it ends',
  }),
  acknowledge: Type.Union([
    told({ partition: PartitionName, cursor }),
    told({ acknowledged: Count('Messages that are done') }),
  ]),
  listPartitions: plain({
    topic: Type.String(),
    partitions: Type.Array(
      Type.Object(
        {
          partition: PartitionName,
          replicas: Type.Array(Id('A broker'), {
            description: 'Brokers that have it, the preferred leader first',
          }),
          leader: orNull(Id('The broker that leads it; null when none answers')),
          start: orNull(Count('Offset of the oldest message')),
          end: orNull(Count('Offset of the next message')),
        },
        STRICT,
      ),
    ),
  }),
  browseMessages: plain({
    messages: Type.Array(Type.Object(deliveredFields, STRICT)),
    partitions: Type.Array(
      Type.Object(
        {
          partition: PartitionName,
          start: Count('Offset of the oldest message that is kept'),
          from: Count('The first offset that was looked at: ask for what is before it'),
          to: Count('The offset behind the last one that was looked at: ask for what is from there on'),
          end: Count('Offset of the next message'),
        },
        STRICT,
      ),
    ),
  }),
  redrive: told({
    topic: Type.String(),
    dry_run: Type.Boolean(),
    moved: Count('Messages that were moved, or would be'),
    republished: Count(
      'Moved messages that are appended to their topic again, in place of a redelivery to one group',
    ),
    skipped: Count('Messages that cannot be moved, and stay in the dead-letter topic'),
    left: Count('Messages that are still in the dead-letter topic'),
  }),
  discard: told({ topic: Type.String(), left: Count('Messages that are still in the dead-letter topic') }),
  nack: told({ returned: Count('Messages that were nacked') }),
  release: told({ released: Count('Messages that were released') }),
  leave: told({ member: Type.String() }),
  extend: told({ extended: Count('Messages for which there is more time') }),
  seek: told({ partitions: Type.Array(Type.Object({ partition: PartitionName, cursor }, STRICT)) }),
  lag: plain({
    lag: Count('Messages left in all partitions'),
    ...leaseCountFields,
    partitions: Positions,
  }),
  size: told({ size: Count('Messages left in all partitions') }),
  addBroker: told({ broker_id: Id('Of the new broker') }),
  removeBroker: Removed,
  removeBrokerByBody: Removed,
  setMaintenance: told({ broker_id: Id('The broker'), maintenance: Type.Boolean() }),
  querySql: told({
    columns: Type.Array(Type.String()),
    rows: Type.Array(
      Type.Array(orNull(Type.String()), {
        description: 'A value for each column, as PostgreSQL writes it; long ones are cut, and end with …',
      }),
    ),
    more: Type.Boolean({ description: 'The database has more rows' }),
  }),
  rebalance: told({
    rebalance_id: Type.Optional(Id('Of the plan; absent with dry_run')),
    dry_run: Type.Boolean(),
    ...planFields,
    moves: Type.Array(Type.Object(moveFields, STRICT)),
  }),
  getRebalance: Plan,
  cancelRebalance: Plan,
  listBrokers: told({ brokers: Type.Array(Broker) }),
  listHealthChecks: told({
    health_checks: Type.Array(
      Type.Object(
        {
          type: Type.Enum(['broker', 'producer', 'consumer']),
          id: Id('Of that type'),
          last_seen_at: Moment('Its last sign of life'),
          status: Type.Enum(['alive', 'dead']),
          since: Moment('When the status became what it is'),
          reason: Type.String(),
          flush_stall: Type.Optional(FlushStall),
        },
        STRICT,
      ),
    ),
    next_after: orNull(Type.String({ description: 'after of the next page' })),
  }),
  listAuditEvents: told({
    audit_events: Type.Array(
      Type.Object(
        {
          id: Id('Never used again'),
          time: Moment('When it happened'),
          kind: Type.String({ description: 'Such as broker-dead' }),
          subject: Type.String({ description: 'Such as broker/3 or topic/orders' }),
          reason: Type.String(),
          by: orNull(Type.String({ description: 'Who asked for it' })),
        },
        STRICT,
      ),
    ),
    next_after: orNull(Type.Integer({ description: 'after of the next page' })),
  }),
  time: told({
    ntp: Type.Boolean({ description: 'False: SLUICE_NTP_SERVERS names no server' }),
    skew_ms: Type.Number({ description: 'Between the two clocks that are furthest apart' }),
    late_messages: Count('Delivered late with order: time, since the read managers started'),
    processes: Type.Array(
      Type.Object(
        {
          process: Type.String({ description: 'Such as broker 2' }),
          offset_ms: orNull(Type.Number({ description: 'What is added to the clock of its machine' })),
          round_trip_ms: orNull(Type.Number({ description: 'To the NTP server and back' })),
          skew_ms: orNull(
            Type.Number({ description: 'How far it is ahead of the load balancer, corrected' }),
          ),
          server: orNull(Type.String({ description: 'The NTP server that the offset is from' })),
          last_success: orNull(Moment('When it was last compared')),
          failure: orNull(Type.String({ description: 'Why it cannot be compared, or does not answer' })),
        },
        STRICT,
      ),
    ),
  }),
  getSettings: Settings,
  changeSettings: Settings,
  createAccessKey: told({
    ...accessKeyFields,
    key: Type.String({ description: 'With its secret, which is not shown again' }),
  }),
  listAccessKeys: told({ access_keys: Type.Array(Type.Object(accessKeyFields, STRICT)) }),
  revokeAccessKey: told({ key_id: Type.String() }),
} as const satisfies Record<keyof typeof SCHEMAS, object>
