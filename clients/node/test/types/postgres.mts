import knex from 'knex'
import { Sequelize } from 'sequelize'
import { fenced, run } from '@omnirelay/leadership'

await run('billing/eu', async lease => {
  const updated: number = await fenced(knex({}), lease, transaction => transaction('account').update({ balance: 1 }))
  const sequelize = new Sequelize()
  await fenced(sequelize, lease, transaction => sequelize.query('SELECT 1', { transaction }))
  // @ts-expect-error: a transaction of Sequelize runs no queries itself
  await fenced(sequelize, lease, transaction => transaction.query('SELECT 1'))
  // @ts-expect-error: a URL is not a database
  await fenced('postgres://', lease, () => {})
  return updated
})
