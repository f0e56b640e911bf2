export { failureResponse, wantsProblem } from './http-failures.js'
export { BrowserGuard } from './browser-guard.js'
export { connectionBudget } from './clients/connection-budget.js'
export { tooManyConnections } from './clients/http-connection.js'
export {
  type BudgetHolder,
  type ClientState,
  PROGRESS_LIMITS,
  ProgressWatch,
} from './clients/progress-watch.js'
export { sentBytesOf, transferredBytesOf } from './clients/socket-bytes.js'
export { ConfigError, EnvReader, type HostPort } from './env-reader.js'
export { createHttpService, type HttpServiceOptions, LISTEN_BACKLOG } from './http-service.js'
export { describeCertificates } from './certificate-expiry.js'
export { ProcessReports, processAt } from './process-reports.js'
export { type Certificates, CLIENT_CERTIFICATE, readCertificates } from './certificates.js'
export {
  checkSecretIsChosen,
  type Credentials,
  readCredentials,
  secretFileOf,
} from './cluster-credentials.js'
export { fetchDirectly, type HttpRequestInit, loadUndici } from './http-client.js'
export { challengerOf, fetchWithProof, isProofRequired, requireProof } from './http-proof.js'
export { checkLogLevel, createLogger } from './logger.js'
export { isManagerPass, managerPass } from './manager-pass.js'
export { RequestCounts } from './metrics/request-counts.js'
export { Histogram, LATENCY_BOUNDS } from './metrics/histogram.js'
export { Metrics } from './metrics/metrics.js'
export type { Labels } from './metrics/series.js'
export { countRequests } from './metrics/serve-metrics.js'
export { watchStalls } from './stalls/stall-watch.js'
export { changeV8Flags, readV8Tuning, tuneV8, type V8Tuning } from './v8-settings.js'
export { checkSettingNames, COMMON_NAME, SETTING_PREFIX, settingNames } from './setting-names.js'
export { runService } from './run-service.js'
export { startStopDeadline } from './stop-deadline.js'
export { logStartFailure, type Service, type ServiceContext, type StartService } from './service.js'
export { checkJsonStructure } from './json-structure.js'
export { type Authorize, createRelayServer, relayedRequests, type RelayedRoute } from './relayed-requests.js'
export {
  abandonmentOf,
  DroppedRequest,
  ADMISSION_LIMITS,
  cleanUpInSlices,
  clientDisconnected,
  openAdmission,
} from './open-admission.js'
export { limitOperations, serve } from './serve-operation.js'
export { detectTls } from './detect-tls.js'
export { secureService } from './serve-tls.js'
export { strangerLog } from './stranger-log.js'
export {
  type PublicAccess,
  type Openness,
  OPENNESS,
  isPublicHost,
  openAddressProblem,
  readPublicAccess,
  reasonToEnd,
} from './public-access.js'
export { tracesOfMessages } from './tracing/message-traces.js'
export { openTracing } from './tracing/open-tracing.js'
export type { TracedStep, Tracing } from './tracing/tracing.js'
export { responseOn } from './web-socket-request.js'
export { ClockSync, type SkewChange } from './time/clock-sync.js'
export { describeClock } from './time/describe-clock.js'
export { CLOCK_TOLERANCE_MS, CLOCK_VOTE_MS, type ClusterClock, JUMP_HOLD_MS } from './time/cluster-clock.js'
export { compareClocks } from './time/compare-clocks.js'
export { readTimeSettings, type TimeSettings } from './time/time-settings.js'
export { Confirmations, type SendConfirmations } from './confirmations.js'
export { ResponseMemory, type Sender, UNSENT_LIMITS } from './unsent/response-memory.js'
export {
  CLIENT_UNSENT_LIMITS,
  SMALL_RESPONSE_BYTES,
  UnsentResponses,
  whenWritten,
} from './unsent/unsent-responses.js'
export { type Holder, Usage } from './unsent/usage.js'
