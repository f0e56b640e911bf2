import type { ChatEvent } from '../chat-event.js'

/** Maximum number of IP addresses from which one user is logged in. A further login ends the oldest one. */
const LOGINS_MAX = 16

/** The part of an account's replicated state that only the TCP protocol uses. Times are milliseconds since the epoch. */
export class TcpProfile {
  /** The time of the latest login from each IP address, oldest first. */
  readonly logins = new Map<string, number>()
  logOffTime: number | undefined
  /** How many new messages the client shows at once. */
  viewCount = 5

  apply(event: ChatEvent & { type: 'L' | 'O' | 'V' }, time: number): void {
    if (event.type === 'V') {
      this.viewCount = event.viewCount
      return
    }
    this.logins.delete(event.address)
    if (event.type === 'O') this.logOffTime = time
    else this.logins.set(event.address, time)
    if (this.logins.size > LOGINS_MAX) this.logins.delete(this.logins.keys().next().value!)
  }
}
