/** What an event or a finding concerns. An absent field means all. */
export interface Subject {
  readonly topic?: string | undefined
  readonly message?: string | undefined
}

const HISTORY_LINES_MAX = 60

/** A failed check. It ends the seed, because the model no longer describes the cluster. */
export class Finding extends Error {
  readonly check: string
  readonly subject: Subject

  constructor(check: string, subject: Subject, detail: string) {
    super(detail)
    this.check = check
    this.subject = subject
  }
}

export class Journal {
  readonly #events: (Subject & { readonly line: string })[] = []
  readonly #say: (text: string) => void

  constructor(say: (text: string) => void) {
    this.#say = say
  }

  add(subject: Subject, text: string): void {
    this.#say([subject.topic, subject.message, text].filter((part) => part !== undefined).join(' '))
    this.#events.push({ ...subject, line: `${(performance.now() / 1000).toFixed(1).padStart(8)} s  ${text}` })
  }

  /** Returns the latest events of a message, with the commands for its whole topic. */
  historyOf({ topic, message }: Subject): readonly string[] {
    return this.#events
      .filter((event) => (event.topic ?? topic) === topic && (event.message ?? message) === message)
      .slice(-HISTORY_LINES_MAX)
      .map(({ line }) => line)
  }
}
