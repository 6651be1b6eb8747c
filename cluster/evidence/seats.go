package evidence

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"fencepost/internal/role"
)

// seat is the primary of another member.
type seat struct {
	observer Boot
	addr     netip.AddrPort
	member   string
	tag      uint64
	seen     role.Observation
	at       time.Time
}

const (
	// maxSeats is of how many members they are kept.
	maxSeats = 1024
	// seatFor is how long a seat is kept that is not told again. The election goes by what is much younger.
	seatFor = 30 * time.Second
)

// keepSeat keeps which host a member has as its primary: one of each member.
func (j *Judge) keepSeat(e PeerObserved) {
	r, o := e.Record, e.Record.Observation
	i := slices.IndexFunc(j.seats, func(s seat) bool { return s.observer == r.Observer })
	sits := r.Seat != 0 && o.Verdict == role.Writable && o.Timeline != 0 && o.SystemID != 0
	switch {
	case i >= 0 && !sits:
		if j.seats[i].addr == r.Host {
			j.seats = slices.Delete(j.seats, i, i+1)
		}
		return
	case !sits, i >= 0 && j.seats[i].addr != r.Host && r.At.Before(j.seats[i].at):
		return
	case i >= 0:
		j.seats = slices.Delete(j.seats, i, i+1)
	case len(j.seats) >= maxSeats:
		j.seats = slices.Delete(j.seats, 0, 1)
	}
	j.seats = append(j.seats, seat{r.Observer, r.Host, e.Member, r.Seat, o, r.At})
}

// settleSeat says which seat binds this member, if that is new: one of a cluster to which it gives way, or the first one on its floor.
func (j *Judge) settleSeat() {
	next := j.resolveClusterConflict()
	if next.Host == "" {
		next = j.firstSeat()
	}
	if next != j.seat {
		j.seat = next
		j.emit(next)
	}
}

// firstSeat is the oldest of the other members' seats on the shard's floor, or the zero Seat.
//
// What this member sees at a seat's address does not end the seat. The address may lead to another server by now, while the other
// member still writes to its primary on open connections. Only that member's own report ends it, or its silence.
func (j *Judge) firstSeat() Seat {
	j.seats = slices.DeleteFunc(j.seats, func(s seat) bool { return j.now.Sub(s.at) >= seatFor })
	var first *seat
	for i := range j.seats {
		s := &j.seats[i]
		if j.isReportExpired(s.at) {
			continue // the election would ignore it, and never hear of the next one
		}
		if s.seen.SystemID != j.floor.SystemID || s.seen.Timeline != j.floor.Timeline {
			continue
		}
		if first == nil || cmp.Or(cmp.Compare(s.tag, first.tag), s.addr.Compare(first.addr), first.at.Compare(s.at)) < 0 {
			first = s
		}
	}
	if first == nil {
		return Seat{}
	}
	return Seat{Host: j.name(first.addr), Timeline: first.seen.Timeline, Tag: first.tag, Started: first.seen.Started, At: first.at, Member: first.member}
}
