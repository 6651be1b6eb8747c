package sessions

import (
	"testing"

	. "fencepost/test/e2e"
)

func TestAClientSeesItsOwnChannels(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", `catalog_interval = "1h"`)
	c, bystander := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	c.Does(t, "CREATE VIEW channels AS SELECT pg_listening_channels()",
		"CREATE FUNCTION first_channel() RETURNS text LANGUAGE sql AS 'SELECT pg_listening_channels()'", "LISTEN mine")
	l.KnowsCatalog(c)
	for _, sql := range []string{"SELECT pg_listening_channels()", "SELECT * FROM pg_listening_channels()", "TABLE channels", "SELECT first_channel()"} {
		c.Asks(t, sql, "mine")
		bystander.Asks(t, "SELECT count(*) FROM channels", "0")
	}
}
