export { DeadlineClock } from './deadline-clock.js'
export { type ManagerResponse, runManager, type RunningManager } from './run-manager.js'
export { ScriptedBroker } from './scripted-broker.js'
export { type Script, TestCluster } from './test-cluster.js'
