package catalog

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"fencepost/internal/sqltext"
)

// The server stores defaults, checks, views, rules, policies and BEGIN ATOMIC bodies as node trees (outfuncs.c). This file parses the text
// form of the trees. There is no simpler way: the functions that turn a tree back into SQL wait for locks on users' tables, and pg_depend
// has no rows for built-in functions.

// objectRef is a use of an object by its OID.
type objectRef struct {
	objectID
	uses useKindSet
	// For a call with at least three arguments, firstTextArg is the first argument if it is a text constant, and thirdBoolArg is the third
	// if it is a boolean constant. With fewer arguments, firstTextArg is set only if it is epochField, and thirdBoolArg is boolFalse.
	firstTextArg string
	thirdBoolArg optionalBool
	// secondArgIsNull says that the call has at least three arguments, and that the second is the constant NULL.
	secondArgIsNull bool
}

type optionalBool int8

const (
	boolUnknown optionalBool = iota
	boolFalse
	boolTrue
)

type objectID struct {
	class objectClass
	oid   uint32
}

type objectClass uint8

const (
	classFunction objectClass = iota
	classRelation
	classType
	classOperator
)

// treeNode is a node {TAG :field value …} that is being parsed. It keeps only the fields and children that the analysis needs.
type treeNode struct {
	tag, field     string
	oid            uint32 // the node's function or relation
	command        uint32 // CmdType of a query
	resultRelation uint32 // the position of a query's target in its range table, from 1
	hasOnConflict  bool
	datum          []byte
	datumType      uint32
	children       []treeNode // the range table of a query, the arguments of a function
	// settingRead is the setting that a call of current_setting names. firstArgumentSetting is the same for the node's first argument.
	settingRead, firstArgumentSetting string
}

// objectFields are the node fields whose OID becomes an objectRef directly, with the class of the object that the OID refers to. :funcid is
// missing, because finishNode records it together with the call's arguments.
var objectFields = map[string]objectClass{":opfuncid": classFunction, ":aggfnoid": classFunction, ":winfnoid": classFunction, ":tsmhandler": classFunction,
	":opno": classOperator, ":opnos": classOperator, ":relid": classRelation,
	":resulttype": classType, ":consttype": classType, ":row_typeid": classType, ":funcresulttype": classType, ":typid": classType, ":coltypes": classType}

// analyzeNodeTree parses the text of node trees, and records in c their effects and the objects that they use.
func analyzeNodeTree(c *bodyAnalysis, text []byte) {
	stack := []treeNode{{}}
	for token, rest := nextTreeToken(text); token != nil; token, rest = nextTreeToken(rest) {
		n := &stack[len(stack)-1]
		switch {
		case token[0] == '{':
			token, rest = nextTreeToken(rest)
			stack = append(stack, treeNode{tag: string(token)})
		case token[0] == '}' && len(stack) > 1:
			n.finishNode(c)
			stack = stack[:len(stack)-1]
			parent := &stack[len(stack)-1]
			if n.settingRead != "" {
				parent.noteSettingReadBelow(c, n.settingRead)
			}
			if n.tag == "RELABELTYPE" && len(n.children) == 1 {
				n = &n.children[0]
			}
			if parent.field == ":rtable" || parent.field == ":args" || parent.field == ":arg" {
				parent.children = append(parent.children, treeNode{tag: n.tag, oid: n.oid, datum: n.datum, datumType: n.datumType})
			}
			parent.hasOnConflict = parent.hasOnConflict || n.tag == "ONCONFLICTEXPR"
		case token[0] == ':':
			n.field = string(token)
		case token[0] == '-' || token[0]-'0' < 10:
			n.addNumericField(c, token)
		}
	}
	if len(stack) != 1 {
		c.addEffect(RunsOpaqueCode, "an expression that cannot be read")
	}
}

// nextTreeToken splits off the next token of a node tree, as PostgreSQL's pg_strtok does. token is nil at the end of the text.
func nextTreeToken(text []byte) (token, rest []byte) {
	text = bytes.TrimLeft(text, " \n\t")
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '(', ')', '{', '}', ' ', '\n', '\t':
			return text[:max(i, 1)], text[max(i, 1):]
		}
	}
	if len(text) == 0 {
		return nil, nil
	}
	return text, nil
}

func (n *treeNode) addNumericField(c *bodyAnalysis, token []byte) {
	value := parseUintOrZero(token)
	switch n.field {
	case ":constvalue": // the datum's length, followed by its bytes
		b, _ := strconv.Atoi(string(token))
		n.datum = append(n.datum, byte(b))
	case ":funcid", ":relid":
		n.oid = value
	case ":consttype", ":resulttype", ":funcresulttype", ":opresulttype":
		n.datumType = value
	case ":commandType":
		n.command = value
	case ":resultRelation":
		n.resultRelation = value
	}
	if class, found := objectFields[n.field]; found && (value >= firstUserOID || class == classFunction || class == classRelation) && value != 0 {
		c.objectRefs = append(c.objectRefs, objectRef{objectID: objectID{class, value}, uses: useRead.asSet()})
	}
}

// Values of CmdType, and OIDs of types.
const (
	commandUpdate, commandInsert, commandDelete = 2, 3, 4

	boolType, textType, varcharType = 16, 25, 1043

	setConfigOID = 2078
)

func (n *treeNode) finishNode(c *bodyAnalysis) {
	switch n.tag {
	case "FUNCEXPR":
		f := objectRef{objectID: objectID{classFunction, n.oid}, uses: useRead.asSet()}
		if args := n.children; len(args) >= 3 {
			f.firstTextArg = args[0].constantText()
			f.secondArgIsNull = args[1].tag == "CONST" && len(args[1].datum) == 0
			if a := args[2]; a.tag == "CONST" && a.datumType == boolType && len(a.datum) > 1 {
				f.thirdBoolArg = boolFalse
				if len(bytes.Trim(a.datum[1:], "\x00")) > 0 {
					f.thirdBoolArg = boolTrue
				}
			}
		} else {
			f.thirdBoolArg = boolFalse
			if len(args) > 0 && args[0].constantText() == epochField {
				f.firstTextArg = epochField
			}
		}
		c.flags |= n.typeFlags()
		c.objectRefs = append(c.objectRefs, f)
		if (n.oid == currentSettingOID || n.oid == currentSettingOrNullOID) && len(n.children) > 0 {
			if name := n.children[0].constantText(); name == "" || strings.Contains(name, ".") {
				n.settingRead = strings.ToLower(name)
				c.addSettingRead(n.settingRead)
			}
		}
		if n.oid == setConfigOID {
			c.addSettingUse(CreatesSetting, &c.settingsCreated, strings.ToLower(f.firstTextArg))
		}
	case "NULLIFEXPR", "COALESCEEXPR":
		n.finishNullTest(c)
	case "CONST":
		if text := n.constantText(); len(c.guessedSettings) < maxGuessedSettings && sqltext.IsCustomSettingName([]byte(text)) {
			c.guessedSettings = append(c.guessedSettings, strings.ToLower(text))
		}
	case "NEXTVALUEEXPR":
		c.flags |= AdvancesSequence
	case "SQLVALUEFUNCTION":
		c.flags |= sessionDependent
	case "COERCEVIAIO":
		if flagsOfTypes(n.datumType) != 0 || slices.Contains(textTypes, n.datumType) {
			c.flags |= convertsValues | n.typeFlags()
		}
	case "QUERY":
		if n.resultRelation == 0 {
			return
		}
		if int(n.resultRelation) > len(n.children) {
			c.addEffect(RunsOpaqueCode, "an expression that cannot be read")
			return
		}
		as := useInsert.asSet() | useUpdate.asSet() | useDelete.asSet()
		switch {
		case n.command == commandUpdate:
			as = useUpdate.asSet() | useDefaults.asSet()
		case n.command == commandDelete:
			as = useDelete.asSet()
		case n.command == commandInsert && !n.hasOnConflict:
			as = useInsert.asSet()
		}
		c.objectRefs = append(c.objectRefs, objectRef{objectID: objectID{classRelation, n.children[n.resultRelation-1].oid}, uses: as})
	}
}

// textLengthAndHeader is the number of bytes in a treeNode.datum that precede the characters of a text.
const textLengthAndHeader = 1 + 4

// constantText returns the value of a text or varchar constant, and "" for any other node.
func (n *treeNode) constantText() string {
	isText := n.datumType == textType || n.datumType == varcharType
	if n.tag != "CONST" || !isText || len(n.datum) <= textLengthAndHeader {
		return ""
	}
	return string(n.datum[textLengthAndHeader:])
}

// typeFlags returns flagsOfTypes for the types of a node's result and arguments. It leaves out arguments whose type is not kept in
// datumType, such as columns and parameters. The types of a function's parameters are counted with its signature.
func (n *treeNode) typeFlags() EffectFlags {
	types := flagsOfTypes(n.datumType)
	for _, argument := range n.children {
		if argument.datumType != 0 {
			types |= flagsOfTypes(argument.datumType)
		}
	}
	return types
}

// parseUintOrZero parses a decimal number, and returns 0 if digits is not a number.
func parseUintOrZero(digits []byte) uint32 {
	n, _ := strconv.ParseUint(string(digits), 10, 32)
	return uint32(n)
}
