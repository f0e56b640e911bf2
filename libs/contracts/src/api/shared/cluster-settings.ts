import { Count, Positive, Strict, Success } from '../../definition/response.js'
import { retentionDetails } from './topic.js'

export const SettingsResponse = Success({
  dead_after_ms: Strict(
    {
      broker: Count('The timeout for brokers.'),
      producer: Count('The timeout for producers.'),
      consumer: Count('The timeout for consumers.'),
    },
    {
      description:
        'How long a broker, producer or consumer can be inactive before it is marked dead, in milliseconds.',
    },
  ),
  rebuild_after_ms: Count(
    'How long a dead broker can be inactive before its replicas are rebuilt on other brokers, in milliseconds.',
  ),
  replication_factor: Positive('The default replication factor of new topics.'),
  default_retention: Strict(retentionDetails, {
    description: 'The default retention settings of new topics.',
  }),
  partitions_per_topic_max: Positive('Maximum number of partitions in a topic.'),
  feature_level: Positive(
    'The feature level, which determines the features and data formats that the cluster may use.',
  ),
})
