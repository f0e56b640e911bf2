import type { StallCase } from '../stall-case.js'
import { ADMIN_CASES, MEMBERSHIP_CASES } from './admin-cases.js'
import { BACKGROUND_CASES, RESTART_CASE } from './background-cases.js'
import { JOB_CASES } from './job-cases.js'
import { KAFKA_CASES } from './kafka-cases.js'
import { LIBRARY_CASES } from './library-cases.js'
import { MESSAGE_CASES } from './message-cases.js'

/** A case that uses up shared data follows the others that need it. */
export const CASES: readonly StallCase[] = [
  ...JOB_CASES,
  ...LIBRARY_CASES,
  ...MESSAGE_CASES,
  ...ADMIN_CASES,
  ...KAFKA_CASES,
  ...BACKGROUND_CASES,
  RESTART_CASE,
  ...MEMBERSHIP_CASES,
]

const ON_A_TIMER = 'No request starts it. It runs at its interval, and counts for the case that it overlaps.'
const NEEDS_DAMAGE = 'It works only on damaged data, which the damage drill creates.'

/** The operations and tasks without a case, and why. */
export const EXEMPTIONS: Readonly<Record<string, string>> = {
  removeBrokerByBody: 'It is removeBroker with the id in the body.',
  'expiry of dedup keys': ON_A_TIMER,
  'retention of tickets': ON_A_TIMER,
  'comparison of state': ON_A_TIMER,
  'compression of older slices': ON_A_TIMER,
  'expiry of replaced rows': NEEDS_DAMAGE,
  'raise of an old feature level': 'It works only while its broker serves no client.',
  'log recovery': NEEDS_DAMAGE,
  'repair of damage': NEEDS_DAMAGE,
  'repair of shared losses': NEEDS_DAMAGE,
  'broker/count-index': 'It only drops the unused indexes of one partition from a map.',
  'broker/bootstrap': 'It runs only before the cluster exists.',
}
