import type { OutgoingMessage, SavedLogin } from '../src/chat-client.js'
import type { RejectedMessage } from './conversation.js'

/** What survives a reload. It is kept in `sessionStorage`, so it belongs to one tab. */
interface TabState {
  readonly login: SavedLogin
  readonly partner: string
  readonly drafts: readonly (readonly [partner: string, draft: string])[]
  readonly outgoing: readonly OutgoingMessage[]
  readonly rejected: readonly RejectedMessage[]
}

const KEY = 'chat'

export function loadTab(): TabState | undefined {
  try {
    return (JSON.parse(sessionStorage.getItem(KEY) ?? 'null') as TabState | null) ?? undefined
  } catch {
    return undefined
  }
}

/** Replaces or removes the state. If the browser's storage is disabled or full, a reload logs out. */
export function saveTab(state: TabState | undefined): void {
  try {
    // Remove first, so that a failure cannot leave an outdated state behind.
    sessionStorage.removeItem(KEY)
    if (state !== undefined) sessionStorage.setItem(KEY, JSON.stringify(state))
  } catch {
    // The page works without storage, and warns before a reload discards unsent messages.
  }
}
