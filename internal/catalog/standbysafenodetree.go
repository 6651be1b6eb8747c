package catalog

import (
	"bytes"
	"strconv"

	"fencepost/internal/sqltext"
)

// xidAgeOID, currentSettingOID and currentSettingOrNullOID are built-in functions that need special treatment in a node tree. Only the OID
// distinguishes age(xid) from the other functions named age. Whether and why current_setting needs the primary depends on its argument.
const xidAgeOID, currentSettingOID, currentSettingOrNullOID = 1181, 2077, 3294

// standbyObjectFields lists the node tree fields that refer to objects, in addition to objectFields.
var standbyObjectFields = map[string]objectClass{
	":funcid":           classFunction,
	":startInRangeFunc": classFunction,
	":endInRangeFunc":   classFunction,
	":eqop":             classOperator,
	":sortop":           classOperator,
	":funccoltypes":     classType,
	":array_typeid":     classType,
}

// standbyDepsOfNodeTree returns the dependencies of stored expressions, given as the text of their node trees.
func standbyDepsOfNodeTree(text []byte) *standbyDeps {
	n, field := &standbyDeps{}, ""
	for token, rest := nextTreeToken(text); token != nil; token, rest = nextTreeToken(rest) {
		switch {
		case token[0] == '{':
			field = ""
			token, rest = nextTreeToken(rest)
			if string(token) == "ROWMARKCLAUSE" {
				n.primaryReason = max(n.primaryReason, AcquiresLocks)
			} else if string(token) == "NEXTVALUEEXPR" {
				n.primaryReason = max(n.primaryReason, UsesSequence)
			} else if nodeReadsTransactionTime(token, rest) {
				n.primaryReason = max(n.primaryReason, ReadsTransactionTime)
			}
		case token[0] == ':':
			field = string(token)
		case token[0] == '-' || token[0]-'0' < 10:
			n.addNumericField(field, token, rest)
		}
	}
	return n
}

// nodeReadsTransactionTime reports whether a node is CURRENT_DATE or a similar value, or converts a string such as 'now' at run time.
func nodeReadsTransactionTime(node, fields []byte) bool {
	const lastTimeOp = 8 // SVFOP_LOCALTIMESTAMP_N in primnodes.h
	switch string(node) {
	case "SQLVALUEFUNCTION":
		_, afterName := nextTreeToken(fields)
		op, _ := nextTreeToken(afterName)
		return parseUintOrZero(op) <= lastTimeOp
	case "COERCEVIAIO":
		return sqltext.MentionsRelativeTime(constNodeText(bytes.TrimPrefix(bytes.TrimSpace(fields), []byte(":arg "))))
	}
	return false
}

func (n *standbyDeps) addNumericField(field string, token, rest []byte) {
	const commandSelect = 1
	class, found := objectFields[field]
	if !found {
		class, found = standbyObjectFields[field]
	}
	switch value := parseUintOrZero(token); {
	case field == ":commandType" && value != commandSelect:
		n.primaryReason = max(n.primaryReason, WritesData)
	case field == ":varattno" && len(token) == 2 && token[0] == '-' && token[1] >= '3' && token[1] <= '5', // cmin, xmax, cmax
		field == ":funcid" && value == xidAgeOID:
		n.primaryReason = max(n.primaryReason, ReadsServerState)
	case field == ":funcid" && (value == currentSettingOID || value == currentSettingOrNullOID):
		n.settingsRead = append(n.settingsRead, string(sqltext.LowerInPlace(firstConstantArgument(rest))))
	case found && value != 0:
		n.objects = append(n.objects, objectID{class, value})
	}
}

// firstConstantArgument returns the first argument of a function call if it is a text constant, and otherwise nil. fields is the rest of
// the call's node.
func firstConstantArgument(fields []byte) []byte {
	_, args, _ := bytes.Cut(fields, []byte(":args ("))
	return constNodeText(args)
}

// constNodeText returns the value of the node at the start of args if that node is a text constant, and otherwise nil.
func constNodeText(args []byte) []byte {
	args = bytes.TrimPrefix(args, []byte("{RELABELTYPE :arg "))
	if !bytes.HasPrefix(args, []byte("{CONST ")) {
		return nil
	}
	constant, _, _ := bytes.Cut(args, []byte("}"))
	return datumText(constant)
}

// datumText returns the value of a text constant, given the fields of its node.
func datumText(constant []byte) (text []byte) {
	const lengthAndHeader = 1 + 4
	_, datum, _ := bytes.Cut(constant, []byte(":constvalue "))
	for digits := range bytes.FieldsSeq(datum) {
		if b, err := strconv.Atoi(string(digits)); err == nil {
			text = append(text, byte(b))
		}
	}
	return text[min(len(text), lengthAndHeader):]
}
