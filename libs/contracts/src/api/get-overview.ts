import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { NO_FIELDS } from '../definition/request.js'
import {
  Count,
  DateTime,
  List,
  Marker,
  Nullable,
  PartitionName,
  Positive,
  Strict,
  Success,
  TopicName,
} from '../definition/response.js'
import { ProblemRow } from './shared/problem.js'

const BrokerIds = (description: string) => List(Type.Integer({ minimum: 1 }), description)

export const getOverview = defineOperation({
  method: 'GET',
  path: '/overview',
  servedBy: 'read-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Cluster',
  summary: 'Get problems and recent throughput',
  description:
    'Returns the health verdict and the current problems of the cluster, and its throughput and consumer lag in the last hour. Each read manager keeps this history in memory, so it starts when the read manager starts.',
  request: NO_FIELDS,
  response: Success({
    verdict: Type.Enum(['healthy', 'warning', 'unknown', 'error'], {
      description:
        'The severity of the worst problem. It is `unknown` if no error was found but something could not be checked.',
    }),
    problems: List(
      ProblemRow,
      'The problems, the worst first. More than three of one kind and severity are combined into one entry.',
    ),
    problem_count: Count('Number of problems, including those that are not listed.'),
    incomplete: Marker('Present if something could not be checked, so that problems may be missing.'),
    unchecked: List(Type.String(), 'What could not be checked. Its wording can change.'),
    fault_tolerance: Strict({
      tolerant: Type.Boolean({
        description:
          'Whether every partition and the metadata would keep a quorum after the loss of any one machine.',
      }),
      reasons: List(Type.String(), 'Why they would not, or why that is unknown. The wording can change.'),
    }),
    topic_count: Count('Number of topics.'),
    partition_count: Count('Number of partitions, including internal ones.'),
    group_count: Count('Number of consumer groups, including those of Kafka clients.'),
    group_topic_count: Count('Number of consumer groups, counting each once per topic, as `problems` does.'),
    unhealthy_partitions: List(
      Strict({
        partition: PartitionName,
        topic: TopicName,
        leader: Nullable(Positive('Id of the broker that leads the partition.')),
        replicas: BrokerIds('Ids of the brokers that hold a replica.'),
        missing: BrokerIds('Ids of the brokers whose replica is unreachable or is catching up.'),
      }),
      'Up to 200 partitions that have no leader or are under-replicated, those without a leader first.',
    ),
    history: List(
      Strict({
        time: DateTime('The end of the interval.'),
        publish_rate: Type.Number({ description: 'Messages published per second.' }),
        consume_rate: Type.Number({
          description: 'Messages that consumer groups finished per second, summed over the groups.',
        }),
        lag: Count(
          'The lag of all consumer groups. A partition without a leader counts with its last known lag.',
        ),
      }),
      'One sample for about every 10 seconds of the last hour, oldest first.',
    ),
  }),
})
