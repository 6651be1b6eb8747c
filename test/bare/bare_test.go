package main

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
)

// The saturator checks each answer, so a pool that mixes up its clients or loses one fails or hangs here.
func TestSaturatedPool(t *testing.T) {
	primary := pgcluster.New(t, pgcluster.Options{}).Primary()
	fake, front := try.Get(net.Listen("tcp", "127.0.0.1:0")), try.Get(net.Listen("tcp", "127.0.0.1:0"))
	fakeAddr, frontAddr := fake.Addr(), front.Addr()
	ends, middle := newPlace(), newPlace()
	defer ends.group.Stop()
	defer middle.group.Stop()
	s := startSaturator(ends, fake, primary.Addr())
	startPool(middle, front, fmt.Sprintf("postgres://postgres@%s/postgres?sslmode=disable", fakeAddr), 2)

	// On a busy machine a short load may end before its first answer.
	for length, transactions := 20*time.Millisecond, 0; transactions < 100; length *= 2 {
		var out strings.Builder
		try.Must(t, s.obey(strings.NewReader(fmt.Sprintln(frontAddr, "postgres postgres 10", int64(length))), &out))
		_, err := fmt.Sscanf(out.String(), "ready\n%d", &transactions)
		try.Must(t, err)
		if length > time.Minute {
			t.Fatalf("%d transactions in %v", transactions, length)
		}
	}
}
