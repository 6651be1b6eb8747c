// Runs the scripts in its arguments at once, and prints the errors of each. losses_test.go has their form.
const { Client } = require('pg');

async function errorsOf(script) {
  const [database, ...steps] = script.split(';');
  const client = new Client({ database });
  const errors = [];
  client.on('error', (e) => errors.push(e.message));
  await client.connect();
  for (const step of steps) {
    await client.query(step).catch((e) => errors.push(e.code ?? e.message));
  }
  await client.end();
  return errors.join(' ');
}

Promise.all(process.argv.slice(2).map(errorsOf)).then((all) => console.log(all.join('\n')));
