// The page's copy of the scopes. A list says what there is, and events keep it up to date.

/** @import { Change, Scope } from './types.js' */
import { later } from './clock.js'
import { allPages } from './requests.js'
import { Source } from './source.js'
import { follow, streamSource } from './stream.js'
import { verdict, verdictSource } from './verdict.js'

/**
 * A scope that an event has changed has that event's revision, and the time of performance.now() at which it arrived.
 * @typedef {Scope & { revision?: number, changedAt?: number }} KnownScope
 */

/** @type {Map<string, KnownScope>} */
export const scopes = new Map()
/** @type {Map<string, number>} */
const retired = new Map() // revisions by id, because an older list still has these scopes
let listed = 0 // the revision of the last list

export const scopesSource = new Source(async get => {
  const pages = await allPages(get, 'control/scopes', { pageSize: 1000 })
  if (pages[0].revision < listed) throw new Error('the node that answered is behind') // it must not undo a newer list
  listed = pages[0].revision
  const list = new Map(pages.flatMap(page => page.scopes).map(s => [s.id, s]))
  const newer = (/** @type {string} */ id) => (scopes.get(id)?.revision ?? retired.get(id) ?? 0) > listed
  for (const [id, s] of list) if (!newer(id)) scopes.set(id, s)
  for (const id of scopes.keys()) if (!list.has(id) && !newer(id)) scopes.delete(id)
  for (const [id, revision] of retired) if (revision <= listed) retired.delete(id)
}, { needs: streamSource })

const reload = later(1000, () => { scopesSource.refresh() })

/** @type {(() => void)[]} */
const watchers = []
const tell = later(100, () => { for (const f of watchers) f() })

/**
 * watchScopes calls f soon after the scopes or their state have changed.
 * @param {() => void} f
 */
export function watchScopes(f) {
  watchers.push(f)
  scopesSource.watch(f)
}

/** @param {Change} e */
function take(e) {
  if (!e.scope || e.revision <= listed) return
  const put = (/** @type {Partial<Scope>} */ news) =>
    scopes.set(e.scope, { ...scopes.get(e.scope), id: e.scope, revision: e.revision, changedAt: performance.now(), ...news })
  switch (e.kind) {
    case 'ELECTED':
      put({ leader: e.token, kind: e.token?.scopeKind, idle: false, opening: false,
        cordon: undefined, vacancy: undefined, handOver: undefined })
      break
    case 'SCOPE_RETIRED': scopes.delete(e.scope); retired.set(e.scope, e.revision); break
    case 'DRAIN_REQUESTED': put({ handOver: {} }); break
    case 'DRAIN_CANCELLED': put({ handOver: undefined }); break
    case 'ASSIGNED': case 'SCOPE_CORDONED': case 'SCOPE_UNCORDONED': reload(); return
    case 'SPLIT_BRAIN': case 'JOB_CHANGED': return
    default:
      put({ leader: undefined, opening: false, handOver: undefined, vacancy: { since: e.occurredAt } })
      reload() // to learn why, if it lasts
  }
  tell()
}

follow({
  take,
  begin(outdated, revision) {
    listed = 0 // revisions may start over after a restore
    for (const s of scopes.values()) if ((s.revision ?? 0) > revision) s.revision = undefined
    for (const [id, at] of retired) if (at > revision) retired.delete(id)
    scopesSource.refresh(outdated)
  },
})

// No event says that a shard is open, so the scopes are listed again if their marks disagree with the verdict's summary.
// The marks of a set without a summary cannot be checked, so they are refreshed until they are gone.
verdictSource.watch(() => {
  if (!verdict.known || verdictSource.state !== 'current') return
  const missing = new Map(verdict.sets?.map(set => [set.name, set.unopened]))
  for (const { opening, labels } of scopes.values()) {
    const set = labels?.namespace ?? ''
    if (opening) missing.set(set, (missing.get(set) ?? 0) - 1)
  }
  if ([...missing.values()].some(n => n !== 0)) reload()
})
