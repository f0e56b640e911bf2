import { registerProducer } from './publish/batch-sender.js'
import {
  type BrokerDescription,
  describeTopic,
  listBrokers,
  listOffsets,
  type PartitionOffsets,
  type TopicDescription,
} from './requests/cluster-info.js'
import type { ClusterRequests, RequestOptions } from './requests/cluster-requests.js'
import { createTopic } from './requests/create-topic.js'
import { segmentOf } from './requests/path-segment.js'
import { emitWarnings } from './requests/response-warnings.js'
import type { Reply } from './requests/request.js'
import {
  type AlterTopicOptions,
  alterationFieldsOf,
  type TopicChange,
  topicFieldsOf,
  type TopicOptions,
} from './topic-options.js'

/** Sends a client's administrative requests. Each is paced, and has the client's timeout. `Sluice` documents the methods. */
export class ClusterAdmin {
  readonly #requests: ClusterRequests
  readonly #timeoutMs: number

  constructor(requests: ClusterRequests, timeoutMs: number) {
    this.#requests = requests
    this.#timeoutMs = timeoutMs
  }

  async createTopic(name: string, options: TopicOptions | TopicChange): Promise<boolean> {
    const body = { topic_name: name, ...topicFieldsOf(options, 'createTopic()') }
    return createTopic(this.#requests, body, {
      ...this.#requests.startup.forSetup(this.#deadline()),
      isPaced: true,
    })
  }

  async alterTopic(name: string, change: TopicChange & AlterTopicOptions): Promise<void> {
    const fields = alterationFieldsOf(change)
    const path = `topics/${segmentOf(name, 'topic')}`
    emitWarnings(await this.#requests.send('PATCH', path, fields, this.#paced()))
  }

  describeTopic(name: string): Promise<TopicDescription> {
    return describeTopic(this.#requests, name, this.#paced())
  }

  listOffsets(topic: string): Promise<readonly PartitionOffsets[]> {
    return listOffsets(this.#requests, topic, this.#paced())
  }

  listBrokers(): Promise<readonly BrokerDescription[]> {
    return listBrokers(this.#requests, this.#paced())
  }

  createProducer(topic: string): Promise<number> {
    return registerProducer(this.#requests, topic, this.#paced())
  }

  request(
    method: Parameters<ClusterRequests['request']>[0],
    path: string,
    body: object | undefined,
  ): Promise<Reply> {
    return this.#requests.request(method, path, body, this.#paced())
  }

  #paced(): RequestOptions {
    return { deadline: this.#deadline(), isPaced: true }
  }

  #deadline(): number {
    return performance.now() + this.#timeoutMs
  }
}
