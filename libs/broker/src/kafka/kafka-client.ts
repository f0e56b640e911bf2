import type { ProducerLibrary } from './producer-library.js'

/** What a broker does with the batches of a produce request. */
export type Routing =
  /** Rejects a batch unless this broker leads its partition until the commit. */
  | 'local'
  /** Rejects a batch unless this broker leads its partition on arrival, and forwards it if the leader then moves. */
  | 'follow'
  /** Forwards a batch to any leader. */
  | 'forward'
  /** Rejects every batch, because the broker is stopping. */
  | 'reject'

/** The client that names its software on its first connection only, and splits a retry between new leaders only once. */
const PLATFORMATIC = 'platformatic-kafka'
/** Other clients that send this version of Metadata name their software on every connection. */
const PLATFORMATIC_METADATA_VERSION = 12
const KAFKAJS_METADATA_VERSION = 6

/** What a connection's requests have revealed about its client. */
export class KafkaClient {
  /** From ApiVersions 3 or later, which KafkaJS does not send. */
  softwareName: string | undefined
  /** From the connection's first batch. */
  library: ProducerLibrary | undefined
  /** True once the client has produced with acks=0. */
  skipsAcks = false
  /** True once the client has asked for a transaction's coordinator, or has produced in a transaction. */
  isTransactional = false
  /** The client id of the latest request that could be forwarded. */
  forwardedId: string | undefined
  /** The monotonic time at which a leader last stored a batch that this broker had forwarded. */
  forwardedAt = -Infinity
  /** The number of KafkaJS's produce requests without sequence numbers that are in flight. */
  plainCount = 0
  /** True once two such requests have been in flight together. */
  hasOverlappingCalls = false
  /** True while a request cannot start before the earlier ones have their responses. */
  hasQueuedRequest = false
  /** Set by a stopping broker, whose next response must make the client refresh its metadata. */
  needsRedirect = false
  /** Set by a stopping broker that may be unable to respond to further requests. */
  isDismissed = false

  /** True until a request shows otherwise, because KafkaJS can lose messages if it is taken for another client. */
  get mayBeKafkaJs(): boolean {
    return this.softwareName === undefined && (this.library ?? 'kafkajs') === 'kafkajs'
  }

  /** True if the client may never resend a batch that gets no response. Others do, so storing it would duplicate it. */
  get mayNotResend(): boolean {
    return this.skipsAcks || this.mayBeKafkaJs
  }

  /**
   * True if the client may lose or fail a batch that is rejected because its leader has moved. Clients that name their software
   * learn the new leader from the rejection, but some older ones do not retry by default. A producer with acks=0 never retries.
   */
  needsForwarding(acks: number): boolean {
    return acks === 0 || this.softwareName === undefined || this.softwareName === PLATFORMATIC
  }

  /**
   * True if a Metadata response must list stopped brokers that can become coordinators. A transactional producer of
   * `@platformatic/kafka` looks its coordinator up in the last response, and retries forever without a refresh if it is
   * missing. Its admin client names no topics before it sends a request to every listed broker.
   */
  needsStoppedCoordinators(metadataVersion: number, namesTopics: boolean): boolean {
    const isPlatformatic =
      this.softwareName === undefined
        ? metadataVersion >= PLATFORMATIC_METADATA_VERSION
        : this.softwareName === PLATFORMATIC
    return isPlatformatic && (namesTopics || this.isTransactional)
  }

  /**
   * True if only a Metadata response without errors makes the client leave a broker that is cut off. KafkaJS retries an
   * error at the same broker, and a closed connection after a backoff that doubles until its consumer restarts.
   */
  needsGuessedLeaders(metadataVersion: number): boolean {
    return this.mayBeKafkaJs && metadataVersion === KAFKAJS_METADATA_VERSION
  }

  routingOf(acks: number): Routing {
    if (!this.needsForwarding(acks)) return 'local'
    if (acks === 0 || this.mayBeKafkaJs) return 'forward'
    if (this.isDismissed) return 'reject'
    // Sarama changes a partition's broker only after an error, so its batches would take the extra hop forever.
    return this.library === 'sarama' ? 'follow' : 'forward'
  }
}
