export { Broker } from './broker.js'
export { readBrokerConfig } from './config.js'
