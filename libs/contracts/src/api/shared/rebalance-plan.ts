import Type from 'typebox'
import {
  Count,
  DateTime,
  List,
  PartitionName,
  Positive,
  Strict,
  Success,
  Text,
} from '../../definition/response.js'

export const replicaMove = {
  partition: PartitionName,
  from: List(Type.Integer({ minimum: 1 }), 'Ids of the brokers that hold the replicas before the move.'),
  to: List(Type.Integer({ minimum: 1 }), 'Ids of the brokers that hold the replicas after the move.'),
  bytes: Count('Estimated number of bytes that the move copies.'),
}

export const planTotals = {
  moves_total: Count('Number of replica moves in the plan.'),
  bytes: Count('Estimated number of bytes that all moves copy.'),
  expected_ms: Count('Estimated time that the remaining moves take, in milliseconds.'),
}

export const PlanResponse = Success({
  rebalance_id: Positive('Id of the plan.'),
  reason: Text('Why the plan was started, such as `asked-for` or `broker-dead`.'),
  broker_id: Type.Optional(Positive('The broker that caused the plan.')),
  state: Text('`running`, `cancelling`, `cancelled`, `done` or `incomplete`.'),
  started_at: DateTime('When the plan started.'),
  ended_at: Type.Optional(DateTime('When the plan ended.')),
  ...planTotals,
  moves_by_state: Type.Record(Type.String(), Type.Integer(), {
    description: 'Number of moves in each state.',
  }),
  bytes_done: Count('Estimated number of bytes that the finished moves copied.'),
  moves: List(
    Strict({
      ...replicaMove,
      state: Text('`waiting`, `moving`, `done`, `undoing`, `undone`, `failed` or `skipped`.'),
      since: DateTime('When the move entered this state.'),
      reason: Type.Optional(Text('Why the move was rolled back, failed or was skipped.')),
    }),
    'The first 1,000 moves.',
  ),
})
