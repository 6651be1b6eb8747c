package catalog

import "testing"

// Without a catalog, only a client's own text can show that it acts outside its transaction.
func TestTextActsOutside(t *testing.T) {
	for text, want := range map[string]bool{
		`INSERT INTO t VALUES ('copy to program', f(1))`:                    false,
		`INSERT INTO t VALUES ('C:\')`:                                      false,
		`COPY t (a, b) FROM STDIN`:                                          false,
		`COPY (SELECT a FROM t) TO STDOUT`:                                  false,
		`CREATE TABLE t (a int)`:                                            false,
		`DO $$BEGIN EXECUTE format('DELETE FROM %I', current_user); END$$`:  false,
		`COPY (SELECT a FROM stdin) TO '/file'`:                             true,
		`COPY t FROM PROGRAM 'true'`:                                        true,
		`DO $$BEGIN EXECUTE format('COPY t TO PROGRAM %L', 'true'); END$$`:  true,
		`DO LANGUAGE plperl 'spi_exec_query(shift)'`:                        true,
		`SELECT public.dblink_exec($1, $2)`:                                 true,
		`SELECT 'C:\', pg_reload_conf()`:                                    true,
		`SELECT pg_set_stashed_advice('s', 1, NULL)`:                        true,
		`SELECT pg_temp.f()`:                                                true,
		`EXECUTE prepared`:                                                  true,
		`CREATE VIEW v AS SELECT query_to_xml(a, true, true, '') FROM t`:    true,
		`CREATE FUNCTION f() RETURNS int LANGUAGE plpython3u AS 'return 1'`: true,
	} {
		for _, c := range []*Catalog{NotLoaded, AssumeHarmless} {
			if got := c.IndirectEffectsOf([]byte(text)).Flags.HasExternalEffect(); got != want {
				t.Errorf("%s: %t, want %t", text, got, want)
			}
		}
	}
}
