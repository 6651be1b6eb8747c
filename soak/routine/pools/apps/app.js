// The application on node-postgres. The file external.go describes its input and output.
const fs = require('fs');
const readline = require('readline');
const timers = require('timers/promises');
const { Pool } = require('pg');

const SELECT = 'SELECT name FROM item WHERE id = $1';
const INSERT = 'INSERT INTO ledger (client, n) VALUES ($1, $2)';

/** @type {import('pg').PoolConfig} */
const config = { ssl: { ca: fs.readFileSync(process.env.PGSSLROOTCERT), host: process.env.PGHOST } };
if (process.env.CONFIGURED === 'true') {
  config.maxLifetimeSeconds = Number(process.env.LIFETIME_SECONDS);
}
const pool = new Pool(config);

// Without these handlers, Node exits when the server ends a connection.
pool.on('error', () => {});
pool.on('connect', (connection) => connection.on('error', () => {}));

/**
 * @param {import('pg').PoolClient} connection
 * @param {string} action
 * @param {string} client
 * @param {string} n
 * @returns {Promise<void>}
 */
async function run(connection, action, client, n) {
  if (action === 'read') {
    await connection.query(SELECT, [client]);
  } else if (action === 'write') {
    await connection.query(INSERT, [client, n]);
  } else if (action === 'slow') {
    await connection.query(process.env.SLOW_SQL);
  } else if (action === 'slow-transaction') {
    await connection.query('BEGIN');
    await connection.query(process.env.SLOW_SQL);
    await connection.query('COMMIT');
  } else {
    await connection.query('BEGIN');
    await connection.query(SELECT, [client]);
    await connection.query(INSERT, [client, n]);
    await connection.query('COMMIT');
  }
}

/**
 * @param {string} line
 * @returns {Promise<void>}
 */
async function serve(line) {
  const [action, client, n] = line.split(' ');
  let result = 'ok';
  /** @type {import('pg').PoolClient | undefined} */
  let connection;
  try {
    connection = await pool.connect();
    await timers.setTimeout(Number(process.env.WORK_MS));
    await run(connection, action, client, n);
    connection.release();
  } catch (error) {
    connection?.release(error);
    const sqlstate = error.severity ? error.code : '';
    result = `failed [${sqlstate}] ${String(error).replaceAll('\n', ' ')}`;
  }
  console.log(`${n} ${result}`);
}

readline.createInterface({ input: process.stdin }).on('line', serve);
