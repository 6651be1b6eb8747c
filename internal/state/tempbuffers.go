package state

import (
	"strconv"
	"strings"

	"fencepost/internal/sqltext"
)

// ProbeTempBuffersSQL is SQL that changes nothing, and fails if the session has used a temporary table. It tries two values, because the
// server would accept the size that is already in use.
const ProbeTempBuffersSQL = "SET LOCAL temp_buffers = 100;SET LOCAL temp_buffers = 101"

// kilobytesPerUnit has the size of each unit in which a server shows temp_buffers. The empty unit is for pg_settings, which counts pages.
var kilobytesPerUnit = map[string]int64{"": 8, "kB": 1, "MB": 1 << 10, "GB": 1 << 20, "TB": 1 << 30}

// TempBuffersKB returns the setting temp_buffers in kilobytes, or 0 if s leaves it at the server's default.
func (s Settings) TempBuffersKB() int64 {
	value, isSet := s.Value(sqltext.TempBuffersSetting)
	if !isSet {
		return 0
	}
	unit := strings.TrimLeft(value, "0123456789")
	number, _ := strconv.ParseInt(strings.TrimSuffix(value, unit), 10, 64) // The value comes from the server, so it is valid.
	return number * kilobytesPerUnit[unit]
}
