<?php
// One client of PDO with its defaults: it inserts, and checks what lastInsertId() says. libpq's variables say where the server is.
declare(strict_types=1);

function insert(PDO $db, int $who, ?string $sequence): void
{
    $db->prepare('INSERT INTO a (who) VALUES (?)')->execute([$who]);
    $told = $db->lastInsertId($sequence);
    $has = (string) $db->query("SELECT max(id) FROM a WHERE who = $who")->fetchColumn();
    if ($told !== $has) {
        throw new RuntimeException("client $who was told $told, and has inserted $has");
    }
}

$db = new PDO('pgsql:');
for ($round = 0; $round < 20; $round++) {
    insert($db, (int) $argv[1], $round % 2 === 0 ? null : 'a_id_seq');
}
echo "ok\n";
