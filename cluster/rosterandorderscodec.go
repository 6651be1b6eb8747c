package cluster

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"fencepost/cluster/fleetorders"
	"fencepost/cluster/membership"
)

// rosterAndOrders is a snapshot of the roster together with the fleet orders. It is sent at the end of a push/pull state or of a message.
//
// It is encoded as a sequence of records. Each has a kind, a length of four bytes, and a body. The decoder skips unknown kinds and trailing
// fields, which a later version may add. Times are sent as ages.
type rosterAndOrders struct {
	roster membership.Snapshot
	orders []fleetorders.Order
}

const (
	rosterCompleteRecord = iota + 1
	rosterEntryRecord
	orderRecord
)

// typicalRecordSize is a guess at the length of a record, in bytes.
const typicalRecordSize = 80

var errBadRosterOrOrders = errors.New("roll or orders: cut off or out of range")

func (a rosterAndOrders) encode(now time.Time) []byte {
	b := make([]byte, 0, typicalRecordSize*(len(a.roster.Entries)+len(a.orders)))
	var body []byte
	if a.roster.IsComplete {
		b = appendRecord(b, rosterCompleteRecord, nil)
	}
	for _, e := range a.roster.Entries {
		body = appendRosterEntry(body[:0], now, e)
		b = appendRecord(b, rosterEntryRecord, body)
	}
	for _, o := range a.orders {
		body = appendOrder(body[:0], now, o)
		b = appendRecord(b, orderRecord, body)
	}
	return b
}

func appendRecord(b []byte, kind byte, body []byte) []byte {
	b = binary.BigEndian.AppendUint32(append(b, kind), uint32(len(body)))
	return append(b, body...)
}

func appendAge(b []byte, now, at time.Time) []byte {
	return binary.BigEndian.AppendUint32(b, uint32(min(max(now.Sub(at).Milliseconds(), 0), math.MaxUint32)))
}

func appendRosterEntry(b []byte, now time.Time, e membership.Entry) []byte {
	b = append(b, e.Boot[:]...)
	b = binary.BigEndian.AppendUint32(b, e.PresenceChanges)
	b = appendAge(b, now, e.UpdatedAt)
	addr, _ := e.Addr.MarshalBinary() // It never fails.
	b = appendText(appendText(b, e.Name), string(addr))
	return append(b, byte(e.LockUse))
}

func appendOrder(b []byte, now time.Time, o fleetorders.Order) []byte {
	b = appendAge(append(b, byte(o.Kind), byte(o.Stage)), now, o.UpdatedAt)
	for _, text := range []string{o.ID, o.DatabaseOrShard, o.OldPrimary, o.EndedByResumeID} {
		b = appendText(b, text)
	}
	return b
}

// decodeRosterAndOrders decodes either all of b or nothing, because a partial roster could hide a member. The result does not refer to b.
func decodeRosterAndOrders(b []byte, now time.Time) (a rosterAndOrders, err error) {
	for in := (&input{b: b}); len(in.b) > 0; {
		kind := in.u8()
		body := &input{b: in.lengthPrefixedBytes()}
		switch kind {
		case rosterCompleteRecord:
			a.roster.IsComplete = true
		case rosterEntryRecord:
			a.roster.Entries = append(a.roster.Entries, body.rosterEntry(now))
		case orderRecord:
			a.orders = append(a.orders, body.fleetOrder(now))
		}
		if in.short || body.short {
			return rosterAndOrders{}, errBadRosterOrOrders
		}
	}
	return a, nil
}

// lengthPrefixedBytes reads a value that appendText wrote. It does not require UTF-8, because the name of a database need not be UTF-8.
func (i *input) lengthPrefixedBytes() []byte { return i.next(int(i.u32())) }

func (i *input) age() time.Duration { return time.Duration(i.u32()) * time.Millisecond }

func (i *input) rosterEntry(now time.Time) (e membership.Entry) {
	copy(e.Boot[:], i.next(len(e.Boot)))
	e.PresenceChanges = i.u32()
	e.UpdatedAt = now.Add(-i.age())
	e.Name = string(i.lengthPrefixedBytes())
	if e.Addr.UnmarshalBinary(i.lengthPrefixedBytes()) != nil {
		i.short = true
	}
	e.LockUse = membership.LivenessLockUse(i.u8())
	return e
}

func (i *input) fleetOrder(now time.Time) (o fleetorders.Order) {
	o.Kind = fleetorders.Kind(i.u8())
	o.Stage = fleetorders.Stage(i.u8())
	o.UpdatedAt = now.Add(-i.age())
	for _, text := range []*string{&o.ID, &o.DatabaseOrShard, &o.OldPrimary, &o.EndedByResumeID} {
		*text = string(i.lengthPrefixedBytes())
	}
	if o.ID == "" || o.Kind > fleetorders.Switchover || o.Stage > fleetorders.Ended {
		i.short = true
	}
	return o
}
