export { Sluice } from './sluice.js'
export type { SluiceOptions } from './sluice-options.js'
export { type ErrorCode, SluiceError } from './sluice-error.js'
export { UnrecoverableError } from './consume/failure.js'
export type { ExtendOptions, Message, NackOptions } from './consume/message.js'
export type {
  BatchOptions,
  CloseOptions,
  ConsumerOptions,
  GroupOptions,
  SubscribeOptions,
  WorkOptions,
} from './consume/options.js'
export type { BatchHandler, Handler } from './consume/worker.js'
export type { OutgoingMessage, Published } from './publish/outgoing-message.js'
export type { PublishOptions } from './publish/publish-options.js'
export type { StandardSchema } from './standard-schema.js'
export type { Messages } from './publish/publish-all.js'
export type { Topic, TypedMessage, TypedSubscribeOptions, TypedTopicOptions } from './topic.js'
export type { TopicOptions } from './topic-options.js'
