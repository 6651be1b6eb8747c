// Package senterrors keeps the errors that Fencepost has lately sent to clients, so that the status page can begin with them
// (docs/dev/decisions/0077-findings-and-lost-commits.md).
package senterrors

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/internal/pgerr"
	"fencepost/internal/safetext"
)

const (
	// RetentionWindow is how long an error is reported.
	RetentionWindow = time.Minute
	// Capacity is the number of failures that a Log keeps. It also bounds the routine errors, and the distinct CountKeys.
	Capacity = 1000
	// maxTextBytes bounds each text of an Entry, because clients and servers choose those texts.
	maxTextBytes = 400
)

// Recipient is the client that got an error. A field is empty if the client's login had not got far enough to determine it.
type Recipient struct {
	User, Database string
	// Shard and ServerUser are set once the client has a pool.
	Shard, ServerUser string
}

// Entry is one error that was sent to a client. Its texts are short, and safe to print on one line.
type Entry struct {
	Recipient
	pgerr.OriginConnection
	At time.Time
	// Code is the SQLSTATE that the client got.
	Code string
	// Kind groups errors: it is equal for errors that differ only in names and numbers.
	Kind string
	// Message may be shown to anybody who sees the names of databases and users.
	Message string
	// FullText is the message with what Message leaves out: the detail, or for most routine errors the quoted values. It may therefore
	// contain a client's address or a setting's value. It is empty if it would add nothing. AddFailingStatement and AddServerFatal put the
	// server's message here.
	FullText string
	// Advice says what to do. It may be empty.
	Advice string
	// Condition and Remedy come from pgerr.ConditionAndRemedy. They are set only if there is a ServerCode.
	Condition, Remedy string
	// MayQuoteData is set if Kind, Message and Advice may contain a client's data, and so must not be sent to other fleet members.
	MayQuoteData bool
}

// Recent holds the errors of the last RetentionWindow, the oldest first. A list that has Capacity entries may lack older errors.
type Recent struct {
	// Failures show that Fencepost or a server could not serve a client.
	Failures []Entry
	// Routine errors also occur in a healthy system, for example after a mistyped password.
	Routine []Entry
	// Totals also count the errors that have no Entry. IsPartial is set if there were too many distinct CountKeys to count every error.
	Totals    []WindowCount
	IsPartial bool
}

// Log collects the errors of all event loops. The zero value is an empty log. It is safe for concurrent use.
type Log struct {
	mu sync.Mutex // guards all fields but added; nothing blocks while it is held
	// The rings are separate so that a port scanner cannot displace the errors of an outage.
	failures, routine ring
	totals            windowCounters
	refusedLogins     map[string]uint64
	added             atomic.Uint64
}

// Add records that the error e is sent to a client. It ignores the error for a cancel that the client has requested, and does nothing on a
// nil Log.
func (l *Log) Add(to Recipient, e *pgerr.Error) {
	if l == nil || e.IsClientCancel() {
		return
	}
	isFailure := e.IsServiceFailure(to.Shard != "")
	entry := newEntry(to, e, isFailure)
	entry.MayQuoteData = e.Native().MayContainClientData()
	entry.setOrigin(e.Native().Origin, e.Native().Message)
	l.count(to, entry.Kind)
	l.add(entry, isFailure)
}

// CountStatementError counts an error that a server has returned for a statement. Every such error is counted, because only later errors
// show that a statement keeps failing. It returns how many errors with this code the client's pool has had in the last RetentionWindow, or
// 0 if the error could not be counted.
func (l *Log) CountStatementError(to Recipient, code string) int {
	if l == nil || !pgerr.ValidCode(code) {
		return 0
	}
	return l.count(to, code)
}

func (l *Log) count(to Recipient, kind string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.totals.add(to, kind, time.Now())
}

// AddFailingStatement records a server's error for a statement that keeps failing. The error counts as routine, because it may be the
// application's fault. The server's message can quote the statement's values, so it goes only into FullText, with its quoted parts removed.
func (l *Log) AddFailingStatement(to Recipient, from pgerr.OriginConnection, shape, message string) {
	if l == nil {
		return
	}
	entry := newCountedEntry(to, from, "a statement keeps failing", message)
	entry.Advice = "For the statement and the server's own words, run fencepost explain on this member. SHOW QUERIES counts the errors of each statement."
	entry.FullText += " (in: " + sanitizeAndTruncate(shape) + ")"
	l.add(entry, false)
}

// AddServerFatal is like AddFailingStatement, for a server's FATAL error that is passed on to the client.
func (l *Log) AddServerFatal(to Recipient, from pgerr.OriginConnection, message string) {
	if l != nil {
		l.add(newCountedEntry(to, from, "the server ends their sessions", message), false)
	}
}

// newCountedEntry builds the Entry for an error that CountStatementError has already counted.
func newCountedEntry(to Recipient, from pgerr.OriginConnection, summary, message string) Entry {
	entry := newEntry(to, pgerr.FromServer(pgerr.SeverityError, from.ServerCode, summary, "", ""), false)
	entry.Kind = entry.Code
	entry.FullText = sanitizeAndTruncate(redactQuotedValues(message, to))
	entry.setOrigin(from, message)
	return entry
}

func (e *Entry) setOrigin(from pgerr.OriginConnection, message string) {
	e.OriginConnection = from
	e.Application = sanitizeAndTruncate(from.Application)
	e.Condition, e.Remedy = pgerr.ConditionAndRemedy(from.ServerCode, message)
}

func (l *Log) add(entry Entry, isFailure bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.added.Add(1)
	entry.At = time.Now()
	if isFailure {
		l.failures.add(entry)
	} else {
		l.routine.add(entry)
	}
}

// AddedCount returns how many entries have ever been added.
func (l *Log) AddedCount() uint64 { return l.added.Load() }

// Recent returns a copy of the errors and counts of the last RetentionWindow.
func (l *Log) Recent() Recent {
	since := time.Now().Add(-RetentionWindow)
	l.mu.Lock()
	defer l.mu.Unlock()
	return Recent{Failures: l.failures.after(since), Routine: l.routine.after(since),
		Totals: l.totals.recent(time.Now()), IsPartial: l.totals.lastDroppedAt.After(since)}
}

func newEntry(to Recipient, sent *pgerr.Error, isFailure bool) Entry {
	e := sent.Native()
	message := e.Message
	fullText := strings.TrimSuffix(message+": "+e.Detail, ": ")
	if !isFailure && !e.DetailHasNoSecret {
		// Routine errors repeat what a client has sent. Their details are left out, since they can contain any part of a connection string.
		message = redactQuotedValues(message, to)
		fullText = e.Message
	}
	if fullText == message {
		fullText = ""
	}
	return Entry{
		Recipient: Recipient{User: sanitizeAndTruncate(to.User), Database: sanitizeAndTruncate(to.Database), Shard: to.Shard, ServerUser: sanitizeAndTruncate(to.ServerUser)},
		Code:      sent.Code,
		Kind:      sanitizeAndTruncate(e.Code + constantPrefix(e.Message)),
		Message:   sanitizeAndTruncate(message),
		FullText:  sanitizeAndTruncate(fullText),
		Advice:    sanitizeAndTruncate(e.OperatorAdvice()),
	}
}

// quotes are the quotation marks of PostgreSQL's messages, in all languages.
const quotes = `"«»„“”`

// constantPrefix returns the beginning of a message, up to the first place where a name or a number can appear.
func constantPrefix(message string) string {
	if i := strings.IndexAny(message, quotes+":0123456789"); i >= 0 {
		return message[:i]
	}
	return message
}

// redactQuotedValues removes the quoted part of a message, unless that part is the client's user or database name. It removes everything
// from the first quote to the last, because a value can itself contain quotes.
func redactQuotedValues(message string, to Recipient) string {
	first := strings.IndexAny(message, quotes)
	if first < 0 {
		return message
	}
	last := strings.LastIndexAny(message, quotes)
	name := strings.Trim(message[first:last], quotes)
	if name == to.User || name == to.Database {
		return message
	}
	return message[:first] + `"..."` + strings.TrimLeft(message[last:], quotes)
}

// sanitizeAndTruncate makes a text safe to print on one line, and cuts it at maxTextBytes. It returns a copy, so that an entry does not
// retain the memory of a longer text.
func sanitizeAndTruncate(text string) string {
	if len(text) > maxTextBytes {
		text = text[:maxTextBytes] + "..."
	}
	return strings.Clone(safetext.SanitizeLine(strings.ToValidUTF8(text, "?")))
}

// ring holds the last Capacity entries. Once it is full, next is the index of the oldest entry.
type ring struct {
	entries []Entry
	next    int
}

func (r *ring) add(e Entry) {
	if len(r.entries) < Capacity {
		r.entries = append(r.entries, e)
		return
	}
	r.entries[r.next] = e
	r.next = (r.next + 1) % Capacity
}

func (r *ring) after(since time.Time) []Entry {
	all := slices.Concat(r.entries[r.next:], r.entries[:r.next])
	return slices.DeleteFunc(all, func(e Entry) bool { return !e.At.After(since) })
}
