export { startWriteManager } from './app.js'
export { readWriteManagerConfig } from './config.js'
