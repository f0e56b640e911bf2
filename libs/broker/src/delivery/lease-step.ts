export type Next = 'continue' | 'done'
/** The result of one step of a lease request. It is a promise only if the step had to wait. */
export type Step = Next | Promise<Next>
