/** When a publish is acknowledged: once a majority of the replicas has the message on disk, or once the leader has. */
export const DURABILITIES = ['quorum', 'leader'] as const
export type Durability = (typeof DURABILITIES)[number]
