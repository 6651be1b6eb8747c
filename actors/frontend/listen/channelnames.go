package listen

import (
	"errors"
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/channels"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A session keeps the names of its channels in the server's encoding. The client's UNLISTEN, and the notifications on the client's own
// server connection, have them in the client's encoding. This file matches the two, with the server's help.

// listChannels returns the names in the server's encoding, as hexadecimal digits.
const listChannels = "SELECT pg_catalog.encode(pg_catalog.convert_to(pg_listening_channels, 'SQL_ASCII'), 'hex') FROM pg_catalog.pg_listening_channels()"

// noteEncodings takes the encodings from a server connection that has the client's settings.
func (l *Channels) noteEncodings(b *backend.Backend) {
	if l.params == b.Params() {
		return
	}
	l.params = b.Params()
	l.serverEncoding = b.Login().Params["server_encoding"]
	if encoding := l.Deps.Names.Value(l.params, "client_encoding"); encoding != l.clientEncoding {
		l.clientEncoding = encoding
		l.ready = nil // What still waits is converted again.
		l.conversionID = 0
	}
}

// needsConversion reports whether the server would convert text for this client. A database in SQL_ASCII converts nothing, but it
// refuses bytes that are not valid in the client's encoding.
func (l *Channels) needsConversion() bool {
	return l.clientEncoding != l.serverEncoding && l.clientEncoding != "SQL_ASCII"
}

// hasTwoSpellings reports whether a name may have other bytes for the client than for the server.
func (l *Channels) hasTwoSpellings(name string) bool {
	return l.needsConversion() && !state.ASCII(name)
}

// channelsQueries returns the messages that begin a handover. The first query lists the channels that the server connection listens to.
// One more follows for each of namesToSpell, by itself because the client's encoding may lack that name.
func (l *Channels) channelsQueries() []byte {
	l.changed = false
	l.namesToSpell = nil
	out := wire.AppendQuery(nil, ownsql.ReadCommitted+"; LISTEN "+channels.Quote(l.Deps.ChannelMark)+"; "+listChannels)
	for name := range l.channels {
		if l.hasTwoSpellings(name) {
			l.namesToSpell = append(l.namesToSpell, name)
			out = wire.AppendQuery(out, ownsql.ReadCommitted+";"+channels.ConversionQuery(l.clientEncoding, []byte(name)))
		}
	}
	return out
}

// readChannels takes the answers to channelsQueries. It sets spellings, and returns the channels of the server connection.
func (l *Channels) readChannels(answers []byte) (map[string]bool, error) {
	listed := map[string]bool{}
	l.spellings = map[string]string{}
	query := 0
	for m := range wire.Messages(answers) {
		switch m.Type {
		case wire.MsgReadyForQuery:
			query++
		case wire.MsgErrorResponse:
			e := wire.ParseError(m.Body)
			hasNoSpelling := e.Code == pgerr.UntranslatableCharacter || e.Code == pgerr.CharacterNotInRepertoire
			if query == 0 || !hasNoSpelling {
				return nil, e
			}
		case wire.MsgDataRow:
			row, ok := channels.DecodeRow(m.Body, 1)
			switch {
			case !ok:
				return nil, errors.New("the server did not report the channels that the session listens to")
			case query == 0:
				listed[string(row[0])] = true
			default:
				l.spellings[string(row[0])] = l.namesToSpell[query-1]
			}
		}
	}
	delete(listed, l.Deps.ChannelMark)
	return listed, nil
}

// isSharedChannel reports whether a name in the client's encoding is known to be that of a channel that Channels already delivers.
func (l *Channels) isSharedChannel(spelling string) bool {
	if _, found := l.spellings[spelling]; found {
		return true
	}
	return !l.hasTwoSpellings(spelling) && l.channels[spelling]
}

// lacksSpellings reports whether isSharedChannel may miss a channel. That holds even while both encodings seem equal, because the server
// sends notifications before it reports a new client_encoding.
func (l *Channels) lacksSpellings() bool {
	if l.spellings != nil {
		return false
	}
	for name := range l.channels {
		if !state.ASCII(name) {
			return true
		}
	}
	return false
}

// applySpellings deals with the notifications and the UNLISTENs that have waited for spellings.
func (l *Channels) applySpellings() {
	doubtful := l.doubtful
	l.setDoubtful(nil)
	for m := range wire.Messages(doubtful) {
		l.NotifiedHere(m.Whole)
	}
	for i, spelling := range l.leaving {
		if name, found := l.spellings[spelling]; found {
			l.leaving[i] = name
		}
	}
}

// leavesBySpelling reports whether the client has left a channel that only spellings can identify.
func (l *Channels) leavesBySpelling() bool { return slices.ContainsFunc(l.leaving, l.hasTwoSpellings) }
