// The latest runs of each job.

import { $, age, clock, element, redraw, serverNow, span, whose } from './dom.js'

const pageSize = 200, mostEnded = 20_000
const searchedPageSize = 1000, searchedPages = 10
let pages = 1 // each click on "Show more jobs" adds one
const styles = { succeeded: 'good', running: '' } // all others are bad
const marks = { succeeded: '✓', failed: '✗', interrupted: '!' }
const recentRuns = 8, searchesPerLoad = 20
let jobs = []
let recent = new Map() // by scope: its ended runs, oldest first, and the last run at the time when they were read
const ended = new Map() // runs by fencing token, because events do not carry them

function remember(run) {
  if (marks[run.result]) ended.set(run.fenceToken, run)
  if (ended.size > mostEnded) ended.delete(ended.keys().next().value)
}

// endedRun returns the run that an event or an audit record ends, if there is one and it is known yet.
export const endedRun = e => ['STEPPED_DOWN', 'LOST', 'EXPIRED'].includes(e.kind) && ended.get(e.token?.fenceToken ?? e.fenceToken) || e.run

// reasonOf is the reason of an event or an audit record, with the result of its run. Every run resigns to report its result.
export function reasonOf(e) {
  const run = endedRun(e)
  return run ? (e.reason === 'resigned' ? '' : e.reason + ', ') + 'run ' + run.result : e.reason
}

function duration({ duration, startedAt }) {
  const seconds = parseFloat(duration)
  if (Number.isNaN(seconds)) return age(startedAt) + ' so far'
  return seconds < 60 ? seconds.toFixed(1) + ' s' : span(seconds)
}

// others lists the problems that the result of the last run does not show: a hung or overdue job, or a failure in another schedule.
const others = ({ problems = [], lastRun }) => problems
  .filter(({ kind, schedule }) => kind !== lastRun.result || schedule !== lastRun.schedule)
  .map(({ kind, schedule }) => schedule === lastRun.schedule ? kind : `${kind} (schedule ${schedule || 'none'})`)

const result = job => [[job.lastRun.result, job.lastRun.error].filter(Boolean).join(': '), ...others(job)].join(', ')
const style = job => styles[job.lastRun.result] === undefined ? 'bad' : others(job).length > 0 ? 'warn' : styles[job.lastRun.result]

// lastRun describes the last run of a scope's job, if it has one.
export function lastRun(scope) {
  const job = jobs.find(job => job.scope === scope), run = job?.lastRun
  return job && `${run.key}: ${result(job)}; started ${age(run.startedAt)} ago on ${whose(run)}; took ${duration(run)}`
}

function nextPeriod({ nextPeriod }) {
  if (!nextPeriod) return ''
  const seconds = (new Date(nextPeriod) - serverNow()) / 1000
  return seconds > 0 ? 'in ' + span(seconds) : `began ${span(-seconds)} ago`
}

// loadRecent reads the runs of some jobs whose last run has changed. The others follow in later calls.
async function loadRecent(call) {
  recent = new Map(jobs.map(({ scope }) => [scope, recent.get(scope)]))
  const version = ({ lastRun }) => lastRun.fenceToken + lastRun.result
  const stale = jobs.filter(job => recent.get(job.scope)?.version !== version(job))
  stale.sort((a, b) => (recent.get(a.scope)?.readAt ?? 0) - (recent.get(b.scope)?.readAt ?? 0))
  for (const job of stale.slice(0, searchesPerLoad)) {
    const query = new URLSearchParams({ scope: job.scope, limit: recentRuns, runResults: Object.keys(marks).join() })
    const { records } = await call('control/audit?' + query)
    const runs = new Map(records.map(({ run }) => [run.fenceToken, run])) // a late result replaces the interruption
    runs.forEach(remember)
    recent.set(job.scope, { version: version(job), readAt: performance.now(), runs: [...runs.values()] })
  }
}

const mark = run => element('span', {
  className: run.result === 'succeeded' ? 'good' : 'bad',
  title: `${run.key}, attempt ${run.attempt}: ${[run.result, run.error].filter(Boolean).join(': ')}; started ${clock(run.startedAt)} on ${whose(run)}; took ${duration(run)}`,
}, marks[run.result])

async function listJobs(call) {
  const all = []
  let next = ''
  for (let page = 0; page === 0 || next && page < pages; page++) {
    const answer = await call('control/jobs?' + new URLSearchParams({ pageSize, ...next && { after: next } }))
    all.push(...answer.jobs)
    next = answer.next
  }
  if (next) all.push(...await troubledBeyond(all, next, call))
  return { all, next }
}

// troubledBeyond reads the jobs with a problem that are on later pages. The status names only the first problems, so if there are
// more, it searches those pages until it has a page of such jobs.
async function troubledBeyond(listed, after, call) {
  const { jobProblems = [], jobProblemCount = 0 } = await call('control/status')
  const found = [], problemsOf = all => all.flatMap(job => job.problems ?? []).length
  const searches = () => jobProblemCount > Math.max(jobProblems.length, problemsOf([...listed, ...found])) && found.length < pageSize
  for (let page = 0; after && page < searchedPages && searches(); page++) {
    const answer = await call('control/jobs?' + new URLSearchParams({ pageSize: searchedPageSize, after }))
    found.push(...answer.jobs.filter(job => job.problems?.length > 0).slice(0, pageSize - found.length))
    after = answer.next
  }
  const missing = new Set(jobProblems.map(({ scope }) => scope))
  for (const { scope } of [...listed, ...found]) missing.delete(scope)
  for (const scope of missing) found.push(...(await call('control/jobs?' + new URLSearchParams({ scope }))).jobs)
  return found
}

// showMoreJobs lengthens the list that loadJobs shows.
export const showMoreJobs = () => { pages++ }

// loadJobs shows the jobs, those with a problem first. call asks the API.
export async function loadJobs(call) {
  const { all, next } = await listJobs(call)
  const troubled = job => ['bad', 'warn'].includes(style(job))
  jobs = all.filter(job => job.lastRun).sort((a, b) => troubled(b) - troubled(a))
  jobs.forEach(job => remember(job.lastRun))
  await loadRecent(call).catch(() => {}) // an older node cannot search for runs
  $('jobs').hidden = all.length === 0
  $('more-jobs').hidden = !next
  const neverRun = all.filter(job => !job.lastRun).map(job => [job.scope, '', 'no run yet', 'faint', '', '', [], ''])
  redraw($('job-rows'), jobs.map(job => [job.scope, age(job.lastRun.startedAt) + ' ago', result(job), style(job), duration(job.lastRun), whose(job.lastRun),
    recent.get(job.scope)?.runs ?? [], nextPeriod(job)]).concat(neverRun),
    rows => rows.map(([scope, started, text, className, took, member, runs, next]) => {
      const link = element('button', { type: 'button', title: scope }, scope)
      link.dataset.job = scope
      return element('tr', {}, element('td', {}, link), element('td', {}, started), element('td', { className }, text),
        element('td', { className: 'number wide' }, took), element('td', { className: 'wide' }, member),
        element('td', { className: 'runs' }, ...runs.map(mark)), element('td', { className: 'wide' }, next))
    }))
}
