package dropin

import (
	"fmt"
	"testing"

	. "fencepost/test/e2e"
)

func TestNewConnectionIsNotChecked(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"default_pool_size=1\nserver_check_delay=0\nserver_check_query=SET a.checked = 1\n")
	b.Start(nil)
	attempt := 0
	Await(t, "a first request comes without a check", func() bool { // On a busy machine the connection may be old by then.
		order(b, "RECONNECT")
		attempt++
		c := b.Client("work_mem", fmt.Sprint(1000+attempt)) // A new value makes the login take a server connection.
		defer c.Terminate()
		got, err := c.Query("SELECT current_setting('a.checked', true) IS NULL")
		Must(t, err)
		return got == "t"
	})
}
