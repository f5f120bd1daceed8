// The latest runs of each job.

/** @import { Get, Job, Run } from './types.js' */
import { onFrame, serverNow } from './clock.js'
import { $, element, nameCell, update } from './dom.js'
import { navigateByKeys } from './keyboard.js'
import { loading, showState, Source } from './source.js'
import { age, clock, span, whose } from './text.js'

/**
 * @typedef {Job & { lastRun: Run }} StartedJob
 * @typedef {{ kind: string, reason: string, token?: { fenceToken: number }, fenceToken?: number, run?: Run }} Ending
 */

const pageSize = 200, mostEnded = 20_000
const searchedPageSize = 1000, searchedPages = 10
let pages = 1 // each click on "Show more jobs" adds one
/** @type {Record<string, string>} */
const styles = { succeeded: 'good', running: '' } // all others are bad
/** @type {Record<string, string>} */
const marks = { succeeded: '✓', failed: '✗', interrupted: '!' }
const recentRuns = 8, searchesPerLoad = 20
/** @type {StartedJob[]} */
let jobs = []
/** @type {Job[]} */
let neverRun = []
let hasMore = false
/** @type {Map<string, { runs: Run[], version: string, readAt: number } | undefined>} */
let recent = new Map() // by scope: its ended runs, oldest first, and the last run at the time when they were read
/** @type {Map<number | undefined, Run>} */
const ended = new Map() // by fencing token, because events do not carry them

/** @param {Run} run */
function remember(run) {
  if (marks[run.result]) ended.set(run.fenceToken, run)
  if (ended.size > mostEnded) ended.delete(ended.keys().next().value)
}

/**
 * endedRun returns the run that an event or an audit record ends, if there is one and it is known yet.
 * @param {Ending} e
 */
export const endedRun = e => ['STEPPED_DOWN', 'LOST', 'EXPIRED'].includes(e.kind) && ended.get(e.token?.fenceToken ?? e.fenceToken) || e.run

/**
 * reasonOf is the reason of an event or an audit record, with the result of its run. Every run resigns to report its result.
 * @param {Ending} e
 */
export function reasonOf(e) {
  const run = endedRun(e)
  return run ? (e.reason === 'resigned' ? '' : e.reason + ', ') + 'run ' + run.result : e.reason
}

/** @param {Run} run */
function duration({ duration = '', startedAt }) {
  const seconds = parseFloat(duration)
  if (Number.isNaN(seconds)) return age(startedAt) + ' so far'
  return seconds < 60 ? seconds.toFixed(1) + ' s' : span(seconds)
}

/**
 * others lists the problems that the result of the last run does not show: a hung or overdue job, or a failure in another schedule.
 * @param {StartedJob} job
 */
const others = ({ problems = [], lastRun }) => problems
  .filter(({ kind, schedule }) => kind !== lastRun.result || schedule !== lastRun.schedule)
  .map(({ kind, schedule }) => schedule === lastRun.schedule ? kind : `${kind} (schedule ${schedule || 'none'})`)

/** @param {Run} run */
const outcome = run => [run.result, run.error].filter(Boolean).join(': ')

/** @param {StartedJob} job */
const result = job => [outcome(job.lastRun), ...others(job)].join(', ')

/** @param {StartedJob} job */
function style(job) {
  const ofResult = styles[job.lastRun.result]
  return ofResult === undefined ? 'bad' : others(job).length > 0 ? 'warn' : ofResult
}

/**
 * lastRun describes the last run of a scope's job, if it has one.
 * @param {string} [scope]
 */
export function lastRun(scope) {
  const job = jobs.find(job => job.scope === scope), run = job?.lastRun
  return run && `${run.key}: ${result(job)}; started ${age(run.startedAt)} ago on ${whose(run)}; took ${duration(run)}`
}

/** @param {Job} job */
function nextPeriod({ nextPeriod }) {
  if (!nextPeriod) return ''
  const seconds = (Date.parse(nextPeriod) - serverNow()) / 1000
  return seconds > 0 ? 'in ' + span(seconds) : `began ${span(-seconds)} ago`
}

/**
 * loadRecent reads the runs of some jobs whose last run has changed. The others follow in later calls.
 * @param {Get} get
 */
async function loadRecent(get) {
  recent = new Map(jobs.map(({ scope }) => [scope, recent.get(scope)]))
  const version = (/** @type {StartedJob} */ { lastRun }) => `${lastRun.fenceToken} ${lastRun.result}`
  const stale = jobs.filter(job => recent.get(job.scope)?.version !== version(job))
  stale.sort((a, b) => (recent.get(a.scope)?.readAt ?? 0) - (recent.get(b.scope)?.readAt ?? 0))
  for (const job of stale.slice(0, searchesPerLoad)) {
    const { records } = await get('control/audit', { scope: job.scope, limit: recentRuns, runResults: Object.keys(marks).join() })
    const runs = new Map(records.flatMap(({ run }) => run ? [[run.fenceToken, run]] : [])) // a late result replaces the interruption
    runs.forEach(remember)
    recent.set(job.scope, { version: version(job), readAt: performance.now(), runs: [...runs.values()] })
  }
}

/** @param {Get} get */
async function listJobs(get) {
  /** @type {Job[]} */
  const all = []
  /** @type {string | undefined} */
  let after
  for (let page = 0; page === 0 || after && page < pages; page++) {
    const answer = await get('control/jobs', { pageSize, after })
    all.push(...answer.jobs)
    after = answer.next
  }
  if (after) all.push(...await troubledBeyond(all, after, get))
  return { all, more: Boolean(after) }
}

/**
 * troubledBeyond reads the jobs with a problem that are on later pages. The status names only the first problems, so if there are
 * more, it searches those pages until it has a page of such jobs.
 * @param {Job[]} listed
 * @param {string | undefined} after
 * @param {Get} get
 */
async function troubledBeyond(listed, after, get) {
  const { jobProblems = [], jobProblemCount = 0 } = await get('control/status')
  /** @type {Job[]} */
  const found = []
  const problems = () => [...listed, ...found].flatMap(job => job.problems ?? []).length
  const searches = () => jobProblemCount > Math.max(jobProblems.length, problems()) && found.length < pageSize
  for (let page = 0; after && page < searchedPages && searches(); page++) {
    const answer = await get('control/jobs', { pageSize: searchedPageSize, after })
    found.push(...answer.jobs.filter(job => job.problems?.length).slice(0, pageSize - found.length))
    after = answer.next
  }
  const missing = new Set(jobProblems.map(({ scope }) => scope))
  for (const { scope } of [...listed, ...found]) missing.delete(scope)
  for (const scope of missing) found.push(...(await get('control/jobs', { scope })).jobs)
  return found
}

/** @type {(job: Job) => job is StartedJob} */
const started = job => job.lastRun !== undefined

/** @param {StartedJob} job */
const troubled = job => Number(['bad', 'warn'].includes(style(job)))

export const jobsSource = new Source(async get => {
  const { all, more } = await listJobs(get)
  jobs = all.filter(started).sort((a, b) => troubled(b) - troubled(a))
  neverRun = all.filter(job => !started(job))
  hasMore = more
  for (const job of jobs) remember(job.lastRun)
  await loadRecent(get)
}, { polled: true })

/** @param {Run} run */
const mark = run => element('span', {
  className: run.result === 'succeeded' ? 'good' : 'bad',
  title: `${run.key}, attempt ${run.attempt}: ${outcome(run)}; started ${clock(run.startedAt)} on ${whose(run)}; took ${duration(run)}`,
}, marks[run.result] ?? '')

/** @param {Job} job */
function rowOf(job) {
  const { scope, lastRun: run } = job
  return element('tr', { data: { key: scope } }, nameCell('job', scope), element('td', {}, run ? age(run.startedAt) + ' ago' : ''),
    started(job) ? element('td', { className: style(job) }, result(job)) : element('td', { className: 'faint' }, 'no run yet'),
    element('td', { className: 'number wide' }, run ? duration(run) : ''), element('td', { className: 'wide' }, whose(run)),
    element('td', { className: 'runs' }, ...recent.get(scope)?.runs.map(mark) ?? []),
    element('td', { className: 'wide' }, run ? nextPeriod(job) : ''))
}

jobsSource.watch(onFrame(() => {
  const all = [...jobs, ...neverRun], failed = jobsSource.state === 'unknown' && jobsSource.why !== loading
  $('jobs').hidden = all.length === 0 && !failed
  $('more-jobs').hidden = !hasMore
  update($('job-rows'), all.map(rowOf))
  showState($('jobs'), jobsSource)
}))
$('more-jobs').addEventListener('click', () => { pages++; jobsSource.refresh() })
navigateByKeys($('job-table'))
