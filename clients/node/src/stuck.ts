// Shows operators the work of run that does not stop, by making the registry request a handover of its scope. Only the withdrawal
// of a candidacy can do that, and it concerns every scope that its selector matches. So the member campaigns for the one scope
// first (docs/build/members.md).
import type { Token } from './api.js'
import type { Signal } from './latch.js'
import { Nodes } from './nodes.js'
import type { Stand } from './scope.js'
import type { Session } from './session.js'
import type { Settings } from './settings.js'
import { idle } from './time.js'

const retryAfter = 1000

/** Reports one scope at a time, because a session has room for only so many selectors. No release waits for a report. */
export class StuckWork {
  #latest = Promise.resolve()

  constructor(private readonly settings: Settings, private readonly stands: Stand[], private readonly stopping: Signal) {}

  /** Resolves when the report is over, even if it has failed. It is left out if the work has settled before its turn. */
  report(session: Session, token: Token, done: Signal): Promise<void> {
    const matching = this.stands.filter(stand => selects(stand, token)).reverse() // the last of two equal selectors counts
    const stand = matching.find(({ selector }) => selector.id) ?? matching[0]
    return this.#latest = this.#latest.then(() => stand && !done.aborted ? this.#drain(session, stand, token.scope) : undefined)
  }

  async #drain(session: Session, stand: Stand, id: string): Promise<void> {
    const nodes = new Nodes(this.settings, { quiet: true }), { path, grants, ended } = session
    const send = async (verb: string, body: object): Promise<boolean> => session.valid() &&
      nodes.command(`${path}/${verb}`, { ...body, base: grants.cursor }, ended).then(() => true, () => false)
    const selector = { ...stand.selector, id }, isOwn = stand.selector.id === id
    if (!isOwn) await send('stand', { ...stand, selector })
    await send('withdraw', { selector, drain: true })
    while (isOwn && !ended.aborted && !this.stopping.aborted && !await send('stand', stand)) await idle(retryAfter, ended)
    nodes.close()
  }
}

function selects({ selector: { id, kind, namespace, labels = {} } }: Stand, token: Token): boolean {
  const fields = [[id, token.scope], [kind, token.scopeKind], [namespace, token.labels.namespace]]
  return fields.every(([wanted, actual]) => !wanted || wanted === actual) &&
    Object.entries(labels).every(([name, value]) => token.labels[name] === value)
}
