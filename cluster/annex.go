package cluster

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"fencepost/cluster/roll"
	"fencepost/cluster/standing"
)

// annex is the roll and the standing orders. It follows a state or a message, where versions up to 0.4.0 do not look.
//
// It is encoded as records: a kind, a length of four bytes, and a body. Unknown kinds and further fields are a later version's, and are
// passed over. Ages travel instead of times.
type annex struct {
	roll   roll.Copy
	orders []standing.Order
}

const (
	learntRecord = iota + 1
	entryRecord
	orderRecord
)

// usualRecord is a guess at the length of a record, in bytes.
const usualRecord = 80

var errAnnex = errors.New("roll or orders: cut off or out of range")

func (a annex) encode(now time.Time) []byte {
	b := make([]byte, 0, usualRecord*(len(a.roll.Entries)+len(a.orders)))
	var body []byte
	if a.roll.IsLearnt {
		b = appendRecord(b, learntRecord, nil)
	}
	for _, e := range a.roll.Entries {
		body = appendEntry(body[:0], now, e)
		b = appendRecord(b, entryRecord, body)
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

func appendEntry(b []byte, now time.Time, e roll.Entry) []byte {
	b = append(b, e.Boot[:]...)
	b = binary.BigEndian.AppendUint32(b, e.Changes)
	b = appendAge(b, now, e.At)
	addr, _ := e.Addr.MarshalBinary() // It never fails.
	b = appendText(appendText(b, e.Name), string(addr))
	return append(b, byte(e.Marking))
}

func appendOrder(b []byte, now time.Time, o standing.Order) []byte {
	b = appendAge(append(b, byte(o.Kind), byte(o.Stage)), now, o.At)
	for _, text := range []string{o.ID, o.Target, o.From, o.EndedBy} {
		b = appendText(b, text)
	}
	return b
}

// decodeAnnex reads all of an annex or nothing, because a part of a roll could hide a member. It keeps nothing of b.
func decodeAnnex(b []byte, now time.Time) (a annex, err error) {
	for in := (&input{b: b}); len(in.b) > 0; {
		kind := in.u8()
		body := &input{b: in.field()}
		switch kind {
		case learntRecord:
			a.roll.IsLearnt = true
		case entryRecord:
			a.roll.Entries = append(a.roll.Entries, body.entry(now))
		case orderRecord:
			a.orders = append(a.orders, body.order(now))
		}
		if in.short || body.short {
			return annex{}, errAnnex
		}
	}
	return a, nil
}

// field reads what appendText wrote. It need not be UTF-8, as the name of a database need not be.
func (i *input) field() []byte { return i.next(int(i.u32())) }

func (i *input) age() time.Duration { return time.Duration(i.u32()) * time.Millisecond }

func (i *input) entry(now time.Time) (e roll.Entry) {
	copy(e.Boot[:], i.next(len(e.Boot)))
	e.Changes = i.u32()
	e.At = now.Add(-i.age())
	e.Name = string(i.field())
	if e.Addr.UnmarshalBinary(i.field()) != nil {
		i.short = true
	}
	if len(i.b) > 0 { // Version 0.5 ends the record here.
		e.Marking = roll.Marking(i.u8())
	}
	return e
}

func (i *input) order(now time.Time) (o standing.Order) {
	o.Kind, o.Stage = standing.Kind(i.u8()), standing.Stage(i.u8())
	o.At = now.Add(-i.age())
	for _, text := range []*string{&o.ID, &o.Target, &o.From, &o.EndedBy} {
		*text = string(i.field())
	}
	if o.ID == "" || o.Kind > standing.Switchover || o.Stage > standing.Ended {
		i.short = true
	}
	return o
}
