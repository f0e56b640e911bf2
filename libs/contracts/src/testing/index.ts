export { type GuardedRequest, guardedRequests } from './guarded-requests.js'
export { undocumented } from './documented-response.js'
