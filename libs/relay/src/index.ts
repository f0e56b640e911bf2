export type { ClusterView, ManagerHealth } from './manager-health.js'
export { RelayLink, type RelayLinkOptions } from './relay-link.js'
export {
  type RelayedCaller,
  type RelayHandler,
  RelayServer,
  type RelayServerOptions,
} from './relay-server.js'
