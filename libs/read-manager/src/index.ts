export { startReadManager } from './app.js'
export { readReadManagerConfig } from './config.js'
