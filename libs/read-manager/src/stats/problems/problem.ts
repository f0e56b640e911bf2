import type { ResponseOf } from '@sluice/contracts'

/** What a rule has found. docs/operating/health.md lists the rules with their thresholds. */
export type Problem = ResponseOf<'listGroupStats'>['groups'][number]['problems'][number]
