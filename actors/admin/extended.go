package admin

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend/console"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// extended answers a Describe or an Execute. Only SHOW and SELECT have columns; they change nothing, so a Describe runs them.
func (x *execution) extended(all []statement) {
	var err error
	switch {
	case len(all) > 1:
		err = pgerr.ConsoleError("cannot insert multiple commands into a prepared statement")
	case len(all) == 0:
		x.out = wire.AppendEmptyQueryResponse(x.out)
	case x.cmd.Kind == console.Execute || all[0].verb() == "show" || all[0].verb() == "select":
		err = x.runStatement(all[0])
	}
	if err == nil {
		x.out, err = reshape(x.out, x.cmd)
	}
	if x.succeeded = err == nil; err != nil {
		x.out = wire.AppendError(x.out, ask.ToClientError(err))
	}
}

// reshape makes the answer to a step of the answer to a simple query.
func reshape(simple []byte, cmd *console.Command) (out []byte, err error) {
	var columns pgproto3.RowDescription
	for m := range wire.Messages(simple) {
		switch m.Type {
		case wire.MsgRowDescription:
			err = columns.Decode(m.Body)
			for i := 0; i < len(columns.Fields) && len(cmd.Formats) > 0; i++ {
				columns.Fields[i].Format = cmd.Formats[min(i, len(cmd.Formats)-1)]
			}
		case wire.MsgDataRow:
			out, err = appendRow(out, m.Body, columns.Fields)
		default:
			out = append(out, m.Whole...)
		}
		if err != nil {
			return nil, err
		}
	}
	switch {
	case cmd.Kind == console.Execute:
		return out, nil
	case len(columns.Fields) == 0:
		return (&pgproto3.NoData{}).Encode(nil)
	}
	return columns.Encode(nil)
}

// appendRow appends a row of texts in the formats of its columns.
func appendRow(out, body []byte, columns []pgproto3.FieldDescription) ([]byte, error) {
	var row pgproto3.DataRow
	if err := row.Decode(body); err != nil {
		return nil, err
	}
	for i, c := range columns {
		if c.Format == pgproto3.TextFormat || c.DataTypeOID == wire.OIDText || row.Values[i] == nil {
			continue
		}
		value, err := binaryNumber(string(row.Values[i]), c)
		if err != nil {
			return nil, fmt.Errorf("column %s: %w", c.Name, err)
		}
		row.Values[i] = value
	}
	return row.Encode(out)
}

// binaryNumber converts a value of an int4, int8 or numeric column to PostgreSQL's binary format.
func binaryNumber(text string, column pgproto3.FieldDescription) ([]byte, error) {
	if column.DataTypeOID == wire.OIDNumeric {
		var number pgtype.Numeric
		if err := number.Scan(text); err != nil {
			return nil, err
		}
		plan := pgtype.NumericCodec{}.PlanEncode(nil, wire.OIDNumeric, pgtype.BinaryFormatCode, number)
		return plan.Encode(number, nil)
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return nil, err
	}
	return binary.BigEndian.AppendUint64(nil, uint64(n))[8-column.DataTypeSize:], nil
}
