// Logs in as each line of a file says, a connection string of libpq's, and prints "in" or the SQLSTATE.
const fs = require('fs')
const { Client } = require('pg')

async function main () {
  for (const line of fs.readFileSync(process.argv[2], 'utf8').trim().split('\n')) {
    const o = Object.fromEntries(line.trim().split(/\s+/).map(w => [w.slice(0, w.indexOf('=')), w.slice(w.indexOf('=') + 1)]))
    const c = new Client({
      host: process.env.PGHOST, port: process.env.PGPORT, database: process.env.PGDATABASE, user: o.user, password: o.password,
      enableChannelBinding: !!o.channel_binding,
      ssl: /require|verify/.test(o.sslmode) && {
        rejectUnauthorized: !!o.sslrootcert,
        ca: o.sslrootcert && fs.readFileSync(o.sslrootcert),
        cert: o.sslcert && fs.readFileSync(o.sslcert),
        key: o.sslkey && fs.readFileSync(o.sslkey)
      }
    })
    c.on('error', () => {})
    try {
      await c.connect()
      await c.query('SELECT 1')
      console.log('in')
      await c.end()
    } catch (e) {
      console.log(/does not support SSL/.test(e.message) ? 'no TLS' : e.code)
    }
  }
}
main()
