export const QUORUM_REMEDY =
  'Restart the missing brokers or machines with their data directories. If they are permanently lost, run "sluice recover plan" (see docs/operating/recovery.md)'
