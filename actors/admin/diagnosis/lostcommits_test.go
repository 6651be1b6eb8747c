package diagnosis

import (
	"testing"

	"fencepost/actors/shard/lostcommits"
)

func TestSuggestedAcknowledgementNamesItsShard(t *testing.T) {
	for name, want := range map[string]string{
		"main":          `ACKNOWLEDGE main '0/1'`,
		"a:5432,b:5432": `ACKNOWLEDGE "a:5432,b:5432" '0/1'`,
		"eu--main":      `ACKNOWLEDGE "eu--main" '0/1'`,
	} {
		if got := acknowledgeCommand(name, lostcommits.Failover{ForkLSN: 1}); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
