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

// A session keeps the names of its channels in the server's encoding. In the client's UNLISTEN statements, and in the notifications that
// arrive on its own server connection, the names are in the client's encoding. This file matches the two forms by having the server convert
// the names.

// listChannelsSQL lists the channels that a server connection listens to. The names are in the server's encoding, as hexadecimal digits.
const listChannelsSQL = "SELECT pg_catalog.encode(pg_catalog.convert_to(pg_listening_channels, 'SQL_ASCII'), 'hex') FROM pg_catalog.pg_listening_channels()"

// noteEncodings reads the server's and the client's encoding from a server connection that has the client's settings.
func (l *Subscriptions) noteEncodings(b *backend.Backend) {
	if l.params == b.Session.TrackedParams() {
		return
	}
	l.params = b.Session.TrackedParams()
	l.serverEncoding = b.Login().Params["server_encoding"]
	if encoding := l.Deps.TrackedParams.Value(l.params, "client_encoding"); encoding != l.clientEncoding {
		l.clientEncoding = encoding
		l.deliverable = nil // The queued notifications must be converted again.
		l.conversionID = 0
	}
}

// needsConversion reports whether the server would convert text for this client. A database in SQL_ASCII converts nothing, but it
// refuses bytes that are not valid in the client's encoding.
func (l *Subscriptions) needsConversion() bool {
	return l.clientEncoding != l.serverEncoding && l.clientEncoding != "SQL_ASCII"
}

// nameNeedsConversion reports whether a channel name may have different bytes in the client's encoding and in the server's.
func (l *Subscriptions) nameNeedsConversion(name string) bool {
	return l.needsConversion() && !state.ASCII(name)
}

// buildHandoverQueries returns the queries that begin to move new LISTEN channels from the client's server connection to the shared
// listening connection. The first query lists all channels of the client's connection. It also makes it listen to the marker channel, whose
// notification shows both connections where to switch over.
//
// One more query follows for each channel name that must be converted to the client's encoding (namesToConvert). These are separate queries
// because a conversion fails if that encoding cannot represent the name.
func (l *Subscriptions) buildHandoverQueries() []byte {
	l.mayHaveNewChannels = false
	l.namesToConvert = nil
	out := wire.AppendQuery(nil, ownsql.SetReadCommitted+"; LISTEN "+channels.Quote(l.Deps.MarkerChannel)+"; "+listChannelsSQL)
	for name := range l.channels {
		if l.nameNeedsConversion(name) {
			l.namesToConvert = append(l.namesToConvert, name)
			out = wire.AppendQuery(out, ownsql.SetReadCommitted+";"+channels.EncodingConversionQuery(l.clientEncoding, []byte(name)))
		}
	}
	return out
}

// parseHandoverAnswers reads the answers to buildHandoverQueries. It stores the channel names in the client's encoding in convertedNames.
// It returns the channels that the client's server connection listens to, without the marker channel, which Fencepost reserves for itself.
func (l *Subscriptions) parseHandoverAnswers(answers []byte) (map[string]bool, error) {
	listed := map[string]bool{}
	l.convertedNames = map[string]string{}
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
			row, ok := channels.DecodeHexRow(m.Body, 1)
			switch {
			case !ok:
				return nil, errors.New("the server did not report the channels that the session listens to")
			case query == 0:
				listed[string(row[0])] = true
			default:
				l.convertedNames[string(row[0])] = l.namesToConvert[query-1]
			}
		}
	}
	delete(listed, l.Deps.MarkerChannel)
	return listed, nil
}

// isSharedChannel reports whether a channel, named in the client's encoding, is known to be delivered by the shared listening connection
// already.
func (l *Subscriptions) isSharedChannel(clientName string) bool {
	if _, found := l.convertedNames[clientName]; found {
		return true
	}
	return !l.nameNeedsConversion(clientName) && l.channels[clientName]
}

// lacksConvertedNames reports whether isSharedChannel may fail to recognise a channel, because the channel's name is not ASCII and has not
// been converted yet. This is true even while both encodings seem equal, because the server sends notifications before it reports a new
// client_encoding.
func (l *Subscriptions) lacksConvertedNames() bool {
	if l.convertedNames != nil {
		return false
	}
	for name := range l.channels {
		if !state.ASCII(name) {
			return true
		}
	}
	return false
}

// applyConvertedNames processes the notifications and UNLISTEN statements that had to wait until the server had converted the channel names
// to the client's encoding (convertedNames).
func (l *Subscriptions) applyConvertedNames() {
	duplicates := l.possibleDuplicates
	l.setPossibleDuplicates(nil)
	for m := range wire.Messages(duplicates) {
		l.OnBackendNotification(m.Whole)
	}
	for i, clientName := range l.uncommittedUnlistens {
		if name, found := l.convertedNames[clientName]; found {
			l.uncommittedUnlistens[i] = name
		}
	}
}

// unlistenNeedsConversion reports whether an uncommitted UNLISTEN names a channel whose bytes may differ between the client's encoding and
// the server's. Such a channel can be identified only through convertedNames.
func (l *Subscriptions) unlistenNeedsConversion() bool {
	return slices.ContainsFunc(l.uncommittedUnlistens, l.nameNeedsConversion)
}
