export { type GuardedCall, guardedCalls } from './guarded-calls.js'
export { undocumented } from './documented-response.js'
