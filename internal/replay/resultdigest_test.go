package replay

import (
	"bytes"
	"slices"
	"testing"

	"fencepost/test/kit/pieces"

	"github.com/jackc/pgx/v5/pgproto3"
)

// digestOf is the digest of a transaction whose answers arrive in pieces of the given size.
func digestOf(t *testing.T, pieceSize int, answers []pgproto3.BackendMessage) []byte {
	var stream []byte
	for _, m := range answers {
		var err error
		if stream, err = m.Encode(stream); err != nil {
			t.Fatal(err)
		}
	}
	var j Journal
	j.BeginRequest(&FailoverPolicy{Transactions: true}, false, false)
	for piece := range pieces.Of(stream, pieceSize) {
		j.RecordAnswers(piece)
	}
	return j.ResultDigest()
}

func TestDigestCoversOnlyResults(t *testing.T) {
	// The row's value begins with the type bytes of the asynchronous messages, and a piece may begin there.
	result := []pgproto3.BackendMessage{
		&pgproto3.DataRow{Values: [][]byte{[]byte("SNA")}},
		&pgproto3.CommandComplete{CommandTag: []byte("SELECT 1")},
		&pgproto3.ReadyForQuery{TxStatus: 'T'},
	}
	want := digestOf(t, 1000, result)
	for _, c := range []struct {
		message pgproto3.BackendMessage
		counts  bool
	}{
		{&pgproto3.ParameterStatus{Name: "in_hot_standby", Value: "off"}, false},
		{&pgproto3.NoticeResponse{Severity: "LOG", Message: "duration: 0.1 ms"}, false},
		{&pgproto3.NotificationResponse{PID: 7, Channel: "jobs"}, false},
		{&pgproto3.DataRow{Values: [][]byte{[]byte("SNA")}}, true},
		{&pgproto3.ErrorResponse{Severity: "ERROR", Code: "22012"}, true},
	} {
		for position := range len(result) + 1 {
			answers := slices.Insert(slices.Clone(result), position, c.message)
			for _, pieceSize := range []int{1, 2, 3, 7, 1000} {
				differs := !bytes.Equal(digestOf(t, pieceSize, answers), want)
				if differs != c.counts {
					t.Errorf("%T at position %d, in pieces of %d bytes: the digest differs: %v", c.message, position, pieceSize, differs)
				}
			}
		}
	}
}
