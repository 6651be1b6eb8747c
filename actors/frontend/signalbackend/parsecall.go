package signalbackend

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"

	"fencepost/actors/frontend/cancelkey"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// maxRequestBytes bounds the text of a signalStatement, and the length of a request that is answered without a server.
const maxRequestBytes = 16 << 10

// signalStatement is a statement that does nothing but call pg_cancel_backend() or pg_terminate_backend(), with arguments of types that a
// server accepts.
type signalStatement struct {
	sqltext.SignalBackendCall
	// paramTypes are the OIDs of the parameters, as a server would resolve them.
	paramTypes []uint32
}

var (
	// argumentSizes are the sizes in bytes of the two arguments: the process ID and the timeout.
	argumentSizes = [...]int{4, 8}
	sizeOfType    = map[uint32]int{pgtype.Int2OID: 2, pgtype.Int4OID: 4, pgtype.Int8OID: 8}
	typeOfSize    = map[int]uint32{4: pgtype.Int4OID, 8: pgtype.Int8OID}
)

// parseSignalStatement parses the text of a Query or Parse. It returns nil if the text is not a signalStatement.
func parseSignalStatement(text []byte) *signalStatement {
	if len(text) > maxRequestBytes {
		return nil
	}
	signal, isSignal := sqltext.ParseSignalBackendCall(text)
	if !isSignal {
		return nil
	}
	s := &signalStatement{SignalBackendCall: signal, paramTypes: slices.Collect(request.ParameterTypes(text))}
	for i, argument := range s.Arguments {
		if !s.resolveArgumentType(argument, argumentSizes[i]) {
			return nil
		}
	}
	if slices.Contains(s.paramTypes, 0) || len(s.paramTypes) > len(s.Arguments) {
		return nil
	}
	return s
}

// resolveArgumentType reports whether an argument fits an integer type without a further cast. The parameter wanted is that type's size in
// bytes. If the argument is an SQL parameter such as $1, its type is also recorded in paramTypes.
func (s *signalStatement) resolveArgumentType(argument sqltext.IntegerArgument, wanted int) bool {
	if argument.Parameter > len(s.Arguments) {
		return false
	}
	first, last := wanted, wanted
	isCast := len(argument.CastSizes) > 0
	if isCast {
		first, last = argument.CastSizes[0], argument.CastSizes[len(argument.CastSizes)-1]
	}
	if argument.Parameter == 0 {
		return last <= wanted
	}
	for len(s.paramTypes) < argument.Parameter {
		s.paramTypes = append(s.paramTypes, 0)
	}
	oid := &s.paramTypes[argument.Parameter-1]
	if *oid == 0 || *oid == pgtype.UnknownOID {
		*oid = typeOfSize[first]
	}
	size, isInteger := sizeOfType[*oid]
	if !isCast {
		return isInteger && size <= wanted
	}
	isText := *oid == pgtype.TextOID || *oid == pgtype.VarcharOID
	return (isInteger || isText) && last <= wanted
}

// signalCall is one execution of a signalStatement, with a process ID that Fencepost may have given to a client.
type signalCall struct {
	*signalStatement
	processID uint32
	timeout   time.Duration
	// resultFormat is the format code of the result column: text or binary.
	resultFormat int16
	// serverName is the name of the call's prepared statement, if the server knows it by the client's name, as in session mode.
	serverName []byte
}

// bind returns the call that the Query or Bind m makes with the statement s. s may be nil. The result is nil if the statement must be left
// to the server.
func (s *signalStatement) bind(m request.Message) *signalCall {
	if s == nil {
		return nil
	}
	bind, isWellFormed := m.DecodeBindValues()
	if !isWellFormed || len(bind.Parameters) != len(s.paramTypes) {
		return nil
	}
	var values [len(argumentSizes)]int64
	for i, argument := range s.Arguments {
		values[i] = s.argumentValue(argument, &bind)
		isNarrow := argumentSizes[i] == 4 || slices.Contains(argument.CastSizes, 4)
		if values[i] < 0 || isNarrow && values[i] > math.MaxInt32 {
			return nil
		}
	}
	format, isValid := formatOf(bind.ResultFormatCodes, 0, 1)
	if !isValid || values[0] < cancelkey.MinProcessID {
		return nil
	}
	timeout := time.Duration(min(values[1], targetAnswerTimeout.Milliseconds())) * time.Millisecond
	return &signalCall{signalStatement: s, processID: uint32(values[0]), timeout: timeout, resultFormat: format}
}

// invalidArgument is the value of an argument that is NULL or not an integer. bind rejects every negative argument.
const invalidArgument = -1

func (s *signalStatement) argumentValue(argument sqltext.IntegerArgument, bind *pgproto3.Bind) int64 {
	if argument.Parameter == 0 {
		return parseDecimal(argument.Text, 8)
	}
	i := argument.Parameter - 1
	raw := bind.Parameters[i]
	size, isInteger := sizeOfType[s.paramTypes[i]]
	switch format, isValid := formatOf(bind.ParameterFormatCodes, i, len(s.paramTypes)); {
	case !isValid:
		return invalidArgument
	case format == pgtype.TextFormatCode || !isInteger:
		return parseDecimal(string(raw), cmp.Or(size, 8))
	case len(raw) != size:
		return invalidArgument
	}
	value := int64(int8(raw[0]))
	for _, b := range raw[1:] {
		value = value<<8 | int64(b)
	}
	return value
}

func parseDecimal(text string, size int) int64 {
	value, err := strconv.ParseInt(strings.Trim(text, " "), 10, 8*size)
	if err != nil {
		return invalidArgument
	}
	return value
}

// formatOf returns the format code that a Bind's list of formats gives to value i of count values.
func formatOf(formats []int16, i, count int) (format int16, isValid bool) {
	switch len(formats) {
	case 0:
	case 1:
		format = formats[0]
	case count:
		format = formats[i]
	default:
		return 0, false
	}
	return format, format == pgtype.TextFormatCode || format == pgtype.BinaryFormatCode
}
