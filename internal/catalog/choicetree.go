package catalog

import (
	"bytes"
	"strconv"

	"fencepost/internal/sqltext"
)

// Built-in functions that a tree tells from their namesakes, or whose argument counts.
const xidAge, currentSetting, currentSettingOrNull = 1181, 2077, 3294

// moreTreeFields name objects, beside treeFields.
var moreTreeFields = map[string]class{":funcid": aFunction, ":startInRangeFunc": aFunction, ":endInRangeFunc": aFunction, ":eqop": anOperator,
	":sortop": anOperator, ":funccoltypes": aType, ":array_typeid": aType}

// treeNeeds reads node trees.
func treeNeeds(text []byte) *needs {
	n, field := &needs{}, ""
	for token, rest := treeToken(text); token != nil; token, rest = treeToken(rest) {
		switch {
		case token[0] == '{':
			field = ""
			if token, rest = treeToken(rest); string(token) == "ROWMARKCLAUSE" {
				n.stays = max(n.stays, Locks)
			} else if string(token) == "NEXTVALUEEXPR" {
				n.stays = max(n.stays, Sequence)
			} else if showsTransactionTime(token, rest) {
				n.stays = max(n.stays, TransactionTime)
			}
		case token[0] == ':':
			field = string(token)
		case token[0] == '-' || token[0]-'0' < 10:
			n.number(field, token, rest)
		}
	}
	return n
}

// showsTransactionTime reports whether a node is CURRENT_DATE or its like, or converts a text such as 'now' when it runs.
func showsTransactionTime(node, fields []byte) bool {
	const lastTimeOp = 8 // SVFOP_LOCALTIMESTAMP_N in primnodes.h
	switch string(node) {
	case "SQLVALUEFUNCTION":
		_, afterName := treeToken(fields)
		op, _ := treeToken(afterName)
		return number(op) <= lastTimeOp
	case "COERCEVIAIO":
		return sqltext.MayNameTransactionTime(constantText(bytes.TrimPrefix(bytes.TrimSpace(fields), []byte(":arg "))))
	}
	return false
}

func (n *needs) number(field string, token, rest []byte) {
	const commandSelect = 1
	class, found := treeFields[field]
	if !found {
		class, found = moreTreeFields[field]
	}
	switch value := number(token); {
	case field == ":commandType" && value != commandSelect:
		n.stays = max(n.stays, Writes)
	case field == ":varattno" && len(token) == 2 && token[0] == '-' && token[1] >= '3' && token[1] <= '5', // cmin, xmax, cmax
		field == ":funcid" && value == xidAge:
		n.stays = max(n.stays, Server)
	case field == ":funcid" && (value == currentSetting || value == currentSettingOrNull):
		n.settings = append(n.settings, string(sqltext.Lower(firstArgument(rest))))
	case found && value != 0:
		n.objects = append(n.objects, object{class, value})
	}
}

// firstArgument is that of the call whose fields follow, if it is a constant text.
func firstArgument(fields []byte) []byte {
	_, args, _ := bytes.Cut(fields, []byte(":args ("))
	return constantText(args)
}

// constantText is the value of the node that args begins with, if it is a constant text.
func constantText(args []byte) (text []byte) {
	const lengthAndHeader = 1 + 4
	if args = bytes.TrimPrefix(args, []byte("{RELABELTYPE :arg ")); !bytes.HasPrefix(args, []byte("{CONST ")) {
		return nil
	}
	constant, _, _ := bytes.Cut(args, []byte("}"))
	_, datum, _ := bytes.Cut(constant, []byte(":constvalue "))
	for digits := range bytes.FieldsSeq(datum) {
		if b, err := strconv.Atoi(string(digits)); err == nil {
			text = append(text, byte(b))
		}
	}
	return text[min(len(text), lengthAndHeader):]
}
