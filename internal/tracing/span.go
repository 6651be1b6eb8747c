// Package tracing sends OpenTelemetry spans for what is slow or rare, by OTLP over HTTP in its JSON form (decision 0001). A span is
// made when its subject is over, so the ordinary path carries no context.
package tracing

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// Context names a span of a trace. With a zero Span it names the trace alone; the zero value names nothing.
type Context struct {
	Trace [16]byte
	Span  [8]byte
}

// Derived is the trace that every process gets for the same text.
func Derived(text string) Context {
	sum := sha256.Sum256([]byte(text))
	return Context{Trace: [16]byte(sum[:16])}
}

// Parent finds a sqlcommenter comment, /*traceparent='00-…-…-01'*/, in the Query and Parse messages of a client's request. It returns
// the zero value if there is none, or if the application does not record that trace.
func Parent(messages []byte) Context {
	for {
		m, hasHeader := request.FirstMessage(messages)
		if !hasHeader {
			return Context{}
		}
		if m.HasSQL() {
			if c, ok := commented(m.SQLText()); ok {
				return c
			}
		}
		if !m.IsComplete() {
			return Context{}
		}
		messages = messages[m.Len():]
	}
}

func commented(sql []byte) (c Context, ok bool) {
	key := []byte("traceparent='00-")
	if !bytes.Contains(sql, key) {
		return c, false
	}
	var v []byte
	for l := sqltext.NewLexer(sql); !ok; {
		switch t := l.NextWithComments(); t.Class {
		case sqltext.EndOfText:
			return c, false
		case sqltext.Comment:
			_, v, ok = bytes.Cut(l.Bytes(t), key)
		}
	}
	if len(v) < 53 || v[32] != '-' || v[49] != '-' || v[52] != '\'' {
		return c, false
	}
	raw, err := hex.DecodeString(string(v[:32]) + string(v[33:49]) + string(v[50:52]))
	if err != nil {
		return c, false
	}
	c = Context{[16]byte(raw), [8]byte(raw[16:])}
	return c, raw[24]&1 == 1 && c.Trace != [16]byte{} && c.Span != [8]byte{}
}

// Span is something that is over.
type Span struct {
	Parent     Context // zero: it begins a trace
	Name       string
	Start, End time.Time
	Attributes Attributes
	Events     []Event
	Error      string // "": it succeeded

	id [8]byte
}

// Event is a moment of a span.
type Event struct {
	At         time.Time
	Name       string
	Attributes Attributes
}

// Attributes have strings and ints as values. Empty strings are left out.
type Attributes map[string]any

// object is one of OTLP's JSON, which has 64-bit numbers as strings and identifiers in hex.
type object = map[string]any

func (a Attributes) otlp() []object {
	all := []object{}
	for key, v := range a {
		kind := "stringValue"
		if _, ok := v.(int); ok {
			kind = "intValue"
		}
		if v != "" {
			all = append(all, object{"key": key, "value": object{kind: fmt.Sprint(v)}})
		}
	}
	return all
}

func (s *Span) otlp() object {
	const kindInternal, statusError = 1, 2
	nanos := func(t time.Time) string { return fmt.Sprint(t.UnixNano()) }
	events := []object{}
	for _, e := range s.Events {
		events = append(events, object{"timeUnixNano": nanos(e.At), "name": e.Name, "attributes": e.Attributes.otlp()})
	}
	o := object{"traceId": hex.EncodeToString(s.Parent.Trace[:]), "spanId": hex.EncodeToString(s.id[:]), "name": s.Name, "kind": kindInternal,
		"startTimeUnixNano": nanos(s.Start), "endTimeUnixNano": nanos(s.End), "attributes": s.Attributes.otlp(), "events": events}
	if s.Parent.Span != [8]byte{} {
		o["parentSpanId"] = hex.EncodeToString(s.Parent.Span[:])
	}
	if s.Error != "" {
		o["status"] = object{"code": statusError, "message": s.Error}
	}
	return o
}
