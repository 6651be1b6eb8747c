package twins

import (
	"fmt"
	"slices"
	"strings"
)

// With resolve_commits, Fencepost holds back the commit of a write, and parts of its answer. The steps of this file would show that.

// seedsPerParcelScript is how many seeds there are for each script that has such steps.
const seedsPerParcelScript = 4

var parcelSetup = []string{
	`CREATE TABLE common.parcels (n int)`,
	`CREATE TABLE common.announced (n int)`,
	`CREATE FUNCTION common.announce() RETURNS trigger LANGUAGE plpgsql AS $f$BEGIN
		RAISE NOTICE 'trigger %', TG_NAME USING DETAIL = NEW.n, HINT = TG_WHEN;
		IF NEW.n < 0 AND TG_NAME = 'at_commit' THEN RAISE 'refused'; END IF;
		RETURN NEW; END$f$`,
	`CREATE TRIGGER at_once BEFORE INSERT ON common.announced FOR EACH ROW EXECUTE FUNCTION common.announce()`,
	`CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON common.announced INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION common.announce()`,
}

// talkativeWrites get more for an answer than rows and a tag.
var talkativeWrites = []statement{
	writes(`INSERT INTO common.announced VALUES (1), (2) RETURNING n`),
	writes(`INSERT INTO common.announced VALUES (-1)`),
	{`INSERT INTO common.parcels SELECT length(set_config('TimeZone', 'Asia/Seoul', true))`, stores | sets, nil},
	{`INSERT INTO common.parcels SELECT length(set_config('application_name', 'parcel', false))`, stores | sets, nil},
}

const (
	// parcelBytes fits into a server's output buffer of 8 KiB. So a direct connection sends nothing of the answer before the commit, and
	// never waits for its client while it has a lock.
	parcelBytes = 7000
	// parcelsPerPipeline are more than the buffers between the server and the client can take, given Fencepost's socketBuffer.
	parcelsPerPipeline = 80
	socketBuffer       = 64 << 10
)

var (
	sendParcel = fmt.Sprintf(`INSERT INTO common.parcels VALUES (0) RETURNING repeat('x', %d)`, parcelBytes)
	// readLong takes no lock, so it may stall anywhere.
	readLong = fmt.Sprintf(`SELECT repeat('y', %d) FROM generate_series(1, 3)`, parcelBytes)
)

// addParcels puts further steps among those of a complete script.
func (g *generator) addParcels() {
	g.script.Setup = append(g.script.Setup, parcelSetup...)
	for range 3 {
		write := pick(g, talkativeWrites)
		g.insert(Step{Messages: g.inEitherProtocol(write.effect, write.sql)})
	}
	g.insert(Step{Messages: g.parcelPipeline(), Slow: true})
}

func (g *generator) parcelPipeline() (pipeline []Message) {
	for range parcelsPerPipeline {
		texts := []string{sendParcel}
		if g.oneIn(8) {
			texts = pick(g, [][]string{{"BEGIN", sendParcel, "COMMIT"}, {readLong}})
		}
		pipeline = append(pipeline, g.inEitherProtocol(stores, texts...)...)
	}
	if g.oneIn(2) {
		return pipeline
	}
	// A pinned client keeps its server connection between its requests, as in session mode.
	pin := g.inEitherProtocol(calls, "SELECT pg_advisory_lock_shared(7)")
	unpin := g.inEitherProtocol(calls, "ROLLBACK", "SELECT pg_advisory_unlock_all()")
	return slices.Concat(pin, pipeline, unpin)
}

// inEitherProtocol returns one request.
func (g *generator) inEitherProtocol(effect Effect, texts ...string) (messages []Message) {
	if g.oneIn(2) {
		return []Message{{Kind: query, SQL: strings.Join(texts, "; "), Effect: effect}}
	}
	for _, sql := range texts {
		messages = append(messages, extended(sql, effect)...)
	}
	return append(messages, Message{Kind: syncs})
}

// insert has a client take a step after one in which it has ended a request.
func (g *generator) insert(step Step) {
	for _, i := range g.Perm(len(g.script.Steps)) {
		before := g.script.Steps[i]
		endsRequest := before.Client != outside && before.Leave == stays && before.Messages[len(before.Messages)-1].endsBatch()
		if endsRequest && !g.nextSetsTempBuffers(i) {
			step.Client = before.Client
			g.script.Steps = slices.Insert(g.script.Steps, i+1, step)
			return
		}
	}
}

// nextSetsTempBuffers reports whether the client of step i sets temp_buffers in its next step. That must stay the first statement of its
// transaction (see setTempBuffers).
func (g *generator) nextSetsTempBuffers(i int) bool {
	setsTempBuffers := func(m Message) bool { return strings.HasPrefix(m.SQL, "SET temp_buffers") }
	for _, next := range g.script.Steps[i+1:] {
		if next.Client == g.script.Steps[i].Client {
			return slices.ContainsFunc(next.Messages, setsTempBuffers)
		}
	}
	return false
}
