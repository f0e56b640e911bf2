export {
  createTestMessage,
  type Settlement,
  type TestMessage,
  type TestMessageOptions,
} from './test-message.js'
