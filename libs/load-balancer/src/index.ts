export { readLoadBalancerConfig } from './config.js'
export { startLoadBalancer } from './load-balancer.js'
