package hardened

import (
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// shadows gives each function, operator, type and relation of pg_catalog a namesake that cannot be used, even in a branch that never runs.
// A superuser makes them, so they include signatures that a database's owner could only approximate. There are no casts, because
// only the owner of a type can make one.
const shadows = `CREATE SCHEMA shadows; GRANT USAGE ON SCHEMA shadows TO PUBLIC;
DO $$DECLARE sql text; BEGIN
  FOR sql IN
    SELECT format('CREATE FUNCTION shadows.%I(%s) RETURNS void LANGUAGE internal AS ''void_in''', proname,
      regexp_replace(oidvectortypes(proargtypes), '[^,]+$', CASE WHEN provariadic = 0 THEN '\&' ELSE 'VARIADIC \&' END))
    FROM pg_proc WHERE pronamespace = 11 AND 'internal'::regtype <> ALL (proargtypes)
    UNION ALL
    SELECT format('CREATE OPERATOR shadows.%s (%s RIGHTARG = %s, FUNCTION = shadows.%I)', oprname,
      'LEFTARG = ' || nullif(oprleft, 0)::regtype || ',', oprright::regtype, proname)
    FROM pg_operator JOIN pg_proc ON pg_proc.oid = oprcode WHERE oprnamespace = 11 AND oprright <> 0
    UNION ALL
    SELECT format('CREATE TYPE shadows.%I AS ()', typname) FROM pg_type WHERE typnamespace = 11 AND typname !~ '^_'
  LOOP EXECUTE sql; END LOOP;
END$$;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA shadows FROM PUBLIC`

// None of Fencepost's own SQL uses an object that a database's owner has put in front of pg_catalog.
func TestShadowedCatalog(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, version)
			for _, database := range []string{s.DB, monitorDatabase} {
				Must(t, s.Node.ExecIn(t.Context(), database, shadows))
			}
			s.setDefault("search_path = shadows, pg_catalog, public")
			s.start()
			s.tour()
			for _, line := range s.serverErrors() {
				t.Error(line)
			}
			logs := s.serverLogs() // A collation cannot be made to fail.
			Same(t, "collations with their schema", strings.Count(logs, " COLLATE pg_catalog."), strings.Count(logs, " COLLATE "))

			direct := MustLogin(t, s.Direct())
			for _, careless := range []string{"nullif('a', '')", "1 IN (1, 2)", "CASE 1 WHEN 1 THEN 1 END", "1 IS DISTINCT FROM 2", "1 BETWEEN 0 AND 2",
				"'a' LIKE 'b'", "FROM one JOIN notes USING (n)", "concat(1, 2)", "count(*)", "1::text", "FROM pg_class", "pg_backend_pid()"} {
				if _, err := direct.Query("SELECT " + careless); err == nil {
					t.Errorf("the shadows miss %s", careless)
				}
			}
		})
	}
}
