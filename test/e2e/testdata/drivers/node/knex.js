// Knex times out on three INSERTs. It cancels each on a new connection, which goes to the member at OTHER_PORT.
const knex = require('knex')({
  client: 'pg',
  connection: { host: process.env.PGHOST, port: Number(process.env.PGPORT), user: 'client', database: process.env.PGDATABASE },
  pool: { min: 3, max: 3 },
});

async function main() {
  const connections = await Promise.all([1, 2, 3].map(() => knex.client.acquireConnection()));
  knex.client.connectionSettings.port = Number(process.env.OTHER_PORT);
  // The last INSERT waits for a server connection, and times out first.
  const insert = (connection, i) => knex('orders').insert({ id: i }).connection(connection).timeout(i < 2 ? 1500 : 500, { cancel: true });
  for (const result of await Promise.allSettled(connections.map(insert))) {
    console.log(result.reason?.message.replace(/\d+/, 'N'));
  }
  // The application stays connected while the lock is released, so no disconnect stops its statements.
  const admin = new (require('pg').Client)(process.env.ADMIN_URL);
  await admin.connect();
  await admin.query('SELECT pg_terminate_backend($1)', [process.env.LOCKER]);
  await Promise.all(connections.map((connection) => connection.query('SELECT 1')));
  console.log('committed', (await admin.query('SELECT count(*) FROM orders')).rows[0].count);
  process.exit(0);
}

main();
