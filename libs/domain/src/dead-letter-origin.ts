/**
 * The header in which a read manager notes the partition that a dead letter came from. Producers cannot set it, and
 * compaction keeps it. An empty value marks a message that is known not to be a dead letter.
 */
export const ORIGIN_HEADER = 'sluice.origin'
