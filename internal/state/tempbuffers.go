package state

import (
	"strconv"
	"strings"

	"fencepost/internal/sqltext"
)

// TryTempBuffers is SQL that changes nothing, and fails if the session has used a temporary table. One value might be the size in use.
const TryTempBuffers = "SET LOCAL temp_buffers = 100;SET LOCAL temp_buffers = 101"

// kilobytes are the sizes of the units in which a server shows temp_buffers. pg_settings has no unit, and counts pages.
var kilobytes = map[string]int64{"": 8, "kB": 1, "MB": 1 << 10, "GB": 1 << 20, "TB": 1 << 30}

// TempBuffers returns that setting in kilobytes, or 0 for the server's default.
func (s Settings) TempBuffers() int64 {
	value, isSet := s.Value(sqltext.TempBuffers)
	if !isSet {
		return 0
	}
	unit := strings.TrimLeft(value, "0123456789")
	number, _ := strconv.ParseInt(strings.TrimSuffix(value, unit), 10, 64) // The server has written it.
	return number * kilobytes[unit]
}
