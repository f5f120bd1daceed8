// Runs the test files whose names contain the argument, in one process and on one cluster. ci/clients-node starts it.
import { readdirSync } from 'node:fs'
import { after, describe } from 'node:test'
import { startCluster } from './cluster.mjs'
import { stopAll } from './support.mjs'

const files = readdirSync(new URL('.', import.meta.url)).filter(name => name.endsWith('.test.mjs') && name.includes(process.argv[2] ?? ''))
if (files.length === 0) throw new Error(`no test file matches ${process.argv[2]}`)
const suites = await Promise.all(files.map(name => import(`./${name}`)))

await startCluster()
// A test that fails may leave its campaign running.
after(() => stopAll().then(() => setTimeout(() => process.exit(1), 30_000).unref()))
suites.forEach((suite, i) => describe(files[i], { concurrency: 4, timeout: 240_000 }, suite.default))
