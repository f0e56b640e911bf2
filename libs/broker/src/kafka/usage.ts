export { type Holder, Usage } from '@sluice/service'
