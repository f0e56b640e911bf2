export { eventually, until, WaitAbortedError } from './eventually.js'
export { ManualClock } from './manual-clock.js'
export { EventStream, type ServerEvent } from './event-stream.js'
export { thrownErrors } from './thrown-errors.js'
