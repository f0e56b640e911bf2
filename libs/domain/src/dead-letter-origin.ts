/**
 * The header in which a read manager records the source partition of a dead letter. Producers cannot set it, and
 * compaction keeps it. An empty value marks a message that is known not to be a dead letter.
 */
export const ORIGIN_HEADER = 'sluice.origin'
