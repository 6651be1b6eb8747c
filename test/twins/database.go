package twins

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"fencepost/soak/rig/try"
)

const user = "app"

// furniture is what each of the two databases has before any script.
var furniture = []string{
	`ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT ALL ON TABLES TO PUBLIC`,
	`ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT ALL ON SEQUENCES TO PUBLIC`,
	`ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT ALL ON SCHEMAS TO PUBLIC`,
	`CREATE FUNCTION public.contents() RETURNS SETOF text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog AS $$
	DECLARE r record;
	BEGIN
		FOR r IN SELECT oid::regclass::text AS name, relkind FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'S') ORDER BY 1 LOOP
			RETURN NEXT r.name;
			RETURN QUERY EXECUTE format('SELECT %L || %s FROM %s x ORDER BY 1', r.name || ' ',
				CASE r.relkind WHEN 'S' THEN '(last_value, is_called)::text' ELSE 'x::text' END, r.name);
		END LOOP;
	END$$`,
	`CREATE FUNCTION public.migrate(sql text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE sql; END$$`,
	// It fails while a Bind is planned.
	`CREATE FUNCTION public.refuse() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
	BEGIN RAISE feature_not_supported USING MESSAGE = 'cached plan must not change result type'; END$$`,
	`CREATE FUNCTION public.name_of(o oid) RETURNS text LANGUAGE plpgsql SET search_path = pg_catalog AS $$
	BEGIN
		RETURN coalesce((SELECT oid::regtype::text FROM pg_type WHERE oid = o), (SELECT oid::regclass::text FROM pg_class WHERE oid = o));
	END$$`,
}

// database is one of the twins. Scripts take turns in it: making a database would cost more than running a script.
type database struct {
	addr, name string
	outside    *client           // straight to the server
	names      map[string]string // of the OIDs seen since the last renewal
	spare      map[int][]*client // direct connections behind DISCARD ALL, by their startup
	renewals   int
}

// renew removes all that a script has made, and makes the objects of the next.
func (d *database) renew(setup []string) error {
	d.names = map[string]string{}
	d.renewals++
	_, err := d.outside.command("DROP SCHEMA IF EXISTS own, common CASCADE; CREATE SCHEMA own; CREATE SCHEMA common; " + strings.Join(setup, "; "))
	if err == nil && d.renewals%200 == 0 { // autovacuum would invalidate statements at moments of its own
		_, err = d.outside.command("VACUUM")
	}
	return err
}

// contents is every table with its rows.
func (d *database) contents() ([]string, error) { return d.rows("SELECT public.contents()") }

// rows returns the lines of the rows of a query with one column.
func (d *database) rows(sql string) ([]string, error) {
	a, err := d.outside.command(sql)
	if err != nil {
		return nil, err
	}
	return a.lines[1 : len(a.lines)-2], nil
}

// The twins' objects have equal names and different OIDs.
const firstUserOID = 16384

var (
	userOID      = regexp.MustCompile(`oid:\d+`)
	oidInMessage = regexp.MustCompile(`(type|OID|function|relation) \d{5,}`)
)

// oids marks those that are to be replaced by names.
func oids(all ...uint32) []string {
	marked := make([]string, len(all))
	for i, oid := range all {
		if marked[i] = strconv.Itoa(int(oid)); oid >= firstUserOID {
			marked[i] = "oid:" + marked[i]
		}
	}
	return marked
}

// named replaces OIDs by names. It is for the end of a step, when both twins see the same objects from outside; one that
// is not committed or is gone has the name NULL.
func (d *database) named(lines []string) (_ []string, err error) {
	defer try.Catch(&err)
	for i, line := range lines {
		if strings.HasPrefix(line, "ERROR") {
			lines[i] = oidInMessage.ReplaceAllString(line, "$1 OID")
		} else if strings.Contains(line, "oid:") {
			lines[i] = userOID.ReplaceAllStringFunc(line, func(oid string) string { return try.Get(d.nameOf(oid[len("oid:"):])) })
		}
	}
	return lines, nil
}

func (d *database) nameOf(oid string) (string, error) {
	if d.names[oid] == "" {
		a, err := d.outside.command(fmt.Sprintf("SELECT public.name_of(%s)", oid))
		if err != nil {
			return "", err
		}
		d.names[oid] = strings.Trim(strings.TrimPrefix(a.lines[1], "row "), `"`)
	}
	return d.names[oid], nil
}

// connect returns a direct session. Unless it has to be fresh it may have served before: a server process costs as much as
// a third of a script.
func (d *database) connect(startup int, fresh bool, patience time.Duration) (*client, error) {
	if spare := d.spare[startup]; len(spare) > 0 && !fresh {
		d.spare[startup] = spare[:len(spare)-1]
		return spare[len(spare)-1], nil
	}
	return login(d.addr, d.name, startups[startup], patience)
}

// keep does to a direct session what its end would, and keeps the connection.
func (d *database) keep(c *client, startup int) error {
	var undo []Message
	if c.holds() {
		undo = []Message{{Kind: parse, SQL: "fail, lest the Sync commit"}, {Kind: syncs}, {Kind: query, SQL: "ROLLBACK"}}
	}
	undo = append(undo, Message{Kind: query, SQL: "RESET ROLE"}) // before 12.21, a role can come back after DISCARD ALL
	answers, err := c.exchange(append(undo, Message{Kind: query, SQL: "DISCARD ALL"})...)
	if err != nil {
		return err
	}
	if last := answers[len(answers)-1]; !last.ok {
		return fmt.Errorf("DISCARD ALL: %q", last.lines)
	}
	c.ledger = newLedger()
	d.spare[startup] = append(d.spare[startup], c)
	return nil
}

func (d *database) close() {
	d.outside.conn.Close()
	for _, spare := range d.spare {
		for _, c := range spare {
			c.conn.Close()
		}
	}
}
