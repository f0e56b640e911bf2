export { sluiceBackend } from './sluice-backend.js'
export { topicOf } from './topic-name.js'
