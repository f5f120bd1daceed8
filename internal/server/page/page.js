// Starts the page. Each view gets its data from a Source (source.js), and draws it with update (dom.js).

import './charts.js'
import './details.js'
import './scopetable.js'
import { $, update } from './dom.js'
import { eventsSource } from './events.js'
import { membersSource } from './members.js'
import { scopesSource } from './scopes.js'
import { loading, Source } from './source.js'
import { verdictSource } from './verdict.js'

// The page is live while these are current. The other views have only their own labels.
const vital = [verdictSource, membersSource, scopesSource]

function drawState() {
  const whys = vital.map(source => source.why).filter(Boolean), why = whys.find(why => why !== loading)
  update($('state'), why ? `not live: ${why}` : whys.length > 0 ? 'connecting' : 'live')
  $('state').className = why ? 'stale' : ''
}

document.addEventListener('keydown', event => {
  if (event.key !== '/' || document.querySelector('dialog[open]') || event.target instanceof HTMLInputElement) return
  event.preventDefault()
  $('search').focus()
})

for (const source of vital) source.watch(drawState)
Source.start()
// Each new stream has these loaded again, but there may be no stream.
scopesSource.refresh()
eventsSource.refresh()
