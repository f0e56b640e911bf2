/** The client that names its software on its first connection only, and does not split a retry between new leaders. */
const PLATFORMATIC = 'platformatic-kafka'

/** What a connection's requests have revealed about its client. */
export class KafkaClient {
  /** From ApiVersions 3 or later, which KafkaJS does not send. */
  softwareName: string | undefined
  /** The client id of the latest request that could be forwarded. */
  forwardedId: string | undefined
  /** The monotonic time at which a leader last stored a batch that this broker had forwarded. */
  forwardedAt = -Infinity
  /** The number of KafkaJS's produce requests without sequence numbers that are in flight. */
  plainCount = 0
  /** True once two such requests have been in flight together. */
  hasOverlappingCalls = false
  /** Set by a stopping broker, whose next response must make the client refresh its metadata. */
  needsRedirect = false

  /**
   * True if the client may lose a batch that is rejected because its leader has moved. Other clients, such as Java's and
   * librdkafka, learn the new leader from the rejection. A producer with acks=0 never retries.
   */
  needsForwarding(acks: number): boolean {
    return acks === 0 || this.softwareName === undefined || this.softwareName === PLATFORMATIC
  }
}
