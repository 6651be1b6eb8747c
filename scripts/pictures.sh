#!/bin/bash
# Makes the manual's pictures of the product: story.svg, status-page.png and top.png in docs/pictures. It starts three servers and
# a fleet of three, crashes the primary under load, and then fills a pool. Run it by make pictures, as root.
set -euo pipefail
for tool in tmux aha pngquant; do
	if ! command -v $tool >/dev/null; then
		echo "== $tool is missing. On Debian: apt-get install tmux aha pngquant" >&2
		exit 1
	fi
done
. scripts/lab.sh

# Fencepost, tmux and Chromium put their sockets in /tmp. A private /tmp could hide the repository, so that is mounted first.
mkdir $lab/repo $lab/work
mount --bind . $lab/repo
mount -t tmpfs tmp /tmp
cd $lab/work
PATH=$lab/repo/bin:$PATH
status_page=http://ops:$OPS_PASSWORD@127.0.0.1:6433
export PGHOST=127.0.0.1 PGPORT=6432 PGUSER=app PGPASSWORD=$APP_PASSWORD LC_ALL=C.UTF-8

page_says() { curl -fs -H 'Accept: text/html' "$status_page/${2:-}" | grep -F "$1"; }
story_is_complete() { ! page_says 'class="notice doubted"' "$1"; }
top_shows() { tmux capture-pane -p | grep -F "$1"; }
console_shows() { PGPASSWORD=$OPS_PASSWORD psql -XU ops fencepost -c "$1" | grep -F "$2"; }

# configure SERVER SETTING VALUE changes a setting of PostgreSQL.
configure() { psql -Xq -h "@pg$1" -p 5432 -c "ALTER SYSTEM SET $2 = '$3'" -c 'SELECT pg_reload_conf()' >/dev/null; }

# screenshot URL WIDTH,HEIGHT FILE saves a page with few colours, which keeps the file small.
screenshot() {
	# Chromium's sandbox does not start as root.
	timeout 90 chromium --headless --no-sandbox --disable-gpu --disable-background-networking --disable-lcd-text --hide-scrollbars \
		--user-data-dir=$lab/chromium --window-size="$2" --screenshot=raw.png "$1" &>chromium.log || fail "$(tail chromium.log)"
	pngquant --nofs --strip --output "$3" 128 raw.png
	rm raw.png
}

step "start the servers and the fleet"
servers
# The second server will be promoted. It is synchronous and the third one follows it, so the failover loses no commit and no standby.
configure 3 primary_conninfo 'host=@pg2 port=5432 user=app'
configure 1 synchronous_standby_names '*'
fencepost init --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --user app --password env:APP_PASSWORD --admin-password env:OPS_PASSWORD \
	--fleet 127.0.0.1:7946,127.0.0.1:7947,127.0.0.1:7948 >/dev/null
sed -i 's/^default_pool_size = .*/default_pool_size = 5\nstats_period = "1s"/' fencepost-?.toml
for n in 1 2 3; do
	fencepost serve fencepost-$n.toml 2>member-$n.log &
done
for port in 6432 6442 6452; do
	eventually psql -Xp $port -c 'SELECT 1'
done

step "crash the primary under load"
fencepost soak --for 3m --clients 30 --rate 60 postgres://127.0.0.1:{6432,6442,6452}/app >soak.txt 2>soak.log &
load=$!
sleep 6
as_postgres pg_ctl -s -D $lab/pg1 stop -m immediate
# The pause represents the time that a cluster manager needs to decide.
sleep 1
as_postgres pg_ctl -s -D $lab/pg2 promote
eventually page_says 'href="failovers/'
story=$(page_says 'href="failovers/' | grep -o 'failovers/[^"]*' | sed -n 1p)
eventually story_is_complete "$story"

step "story.svg"
# README has room for the chart only, so the picture is cut off above the list of events.
curl -fs -o whole.svg "$status_page/$story.svg"
events_top=$(grep -oP 'y="\K[0-9]+(?=" class="strong">What happened<)' whole.svg)
height=$((events_top - 16))
sed -zE -e 's|<text [^>]*>What happened<.*|</svg>\n|' \
	-e "s|height=\"[0-9]+\" viewBox=\"0 0 ([0-9]+) [0-9]+\"|height=\"$height\" viewBox=\"0 0 \\1 $height\"|" whole.svg >story.svg

step "status-page.png, with the old primary rebuilt as a standby"
rm -r $lab/pg1
as_postgres pg_basebackup -R -c fast -h @pg2 -p 5432 -U app -D $lab/pg1
as_postgres pg_ctl -s -D $lab/pg1 -l $lab/pg1.log -o "-h 10.0.0.1 -p 5432 -k @pg1" start
# The charts get a point every ten seconds, and need several to show a curve.
sleep 30
eventually page_says 'All shards are healthy'
screenshot "$status_page/login" 1240,1330 status-page.png
kill $load
wait $load || fail "$(cat soak.log soak.txt)"

step "top.png, with a pool that waits for a lock"
psql -Xqc 'CREATE TABLE stock AS SELECT 1 AS id, 100 AS count'
PGAPPNAME=billing psql -Xq -c BEGIN -c 'UPDATE stock SET count = 0' -c '\! sleep 120' &
eventually console_shows 'SHOW HOLDERS' 'update stock'
for _ in {1..7}; do
	PGAPPNAME=web psql -Xqc 'DELETE FROM stock WHERE id = 1' &
done
sleep 3
tmux -f /dev/null new-session -d -x 100 -y 21 'env -u PGPASSWORD -u NO_COLOR fencepost top -c fencepost-1.toml'
eventually top_shows Holders
tmux send-keys 7
eventually top_shows billing
echo '<meta charset="utf-8"><body style="background: black; color: white"><pre style="margin: 14px; font: 14px/20px monospace">' >top.html
# The code for the default background would make aha draw the selected row black on black.
tmux capture-pane -peN | sed 's/\x1b\[49m//g' | aha --black --no-header >>top.html
screenshot "file://$PWD/top.html" 890,450 top.png

cp story.svg status-page.png top.png $lab/repo/docs/pictures/
step "done"
