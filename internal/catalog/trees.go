package catalog

import (
	"bytes"
	"slices"
	"strconv"
)

// The server keeps defaults, checks, views, rules, policies and BEGIN ATOMIC as node trees (outfuncs.c). Their text is read here, since
// the functions that turn them back into SQL wait for locks on users' tables, and pg_depend has no rows for built-in functions.

// ref is a use of an object by its OID.
type ref struct {
	object
	as roles
	// of a function: its first argument if that is a constant text, and its third if that is a constant boolean
	first string
	third answer
	// secondIsNull says that its second argument is the constant NULL.
	secondIsNull bool
}

type answer int8

const (
	perhaps answer = iota
	no
	yes
)

type object struct {
	class class
	oid   uint32
}

type class uint8

const (
	aFunction class = iota
	aRelation
	aType
	anOperator
)

// treeNode is an open {TAG :field value …}, with what is kept of its fields and children.
type treeNode struct {
	tag, field string
	oid        uint32 // its function or relation
	command    uint32 // CmdType of a query
	result     uint32 // its target's place in the range table
	upserts    bool
	datum      []byte
	datumType  uint32
	children   []treeNode // the range table of a query, the arguments of a function
}

// treeFields name objects.
var treeFields = map[string]class{":opfuncid": aFunction, ":aggfnoid": aFunction, ":winfnoid": aFunction, ":tsmhandler": aFunction,
	":opno": anOperator, ":opnos": anOperator, ":relid": aRelation,
	":resulttype": aType, ":consttype": aType, ":row_typeid": aType, ":funcresulttype": aType, ":typid": aType, ":coltypes": aType}

// readTree notes what trees use.
func readTree(c *code, text []byte) {
	stack := []treeNode{{}}
	for token, rest := treeToken(text); token != nil; token, rest = treeToken(rest) {
		n := &stack[len(stack)-1]
		switch {
		case token[0] == '{':
			token, rest = treeToken(rest)
			stack = append(stack, treeNode{tag: string(token)})
		case token[0] == '}' && len(stack) > 1:
			n.close(c)
			stack = stack[:len(stack)-1]
			parent := &stack[len(stack)-1]
			if n.tag == "RELABELTYPE" && len(n.children) == 1 {
				n = &n.children[0]
			}
			if parent.field == ":rtable" || parent.field == ":args" || parent.field == ":arg" {
				parent.children = append(parent.children, treeNode{tag: n.tag, oid: n.oid, datum: n.datum, datumType: n.datumType})
			}
			parent.upserts = parent.upserts || n.tag == "ONCONFLICTEXPR"
		case token[0] == ':':
			n.field = string(token)
		case token[0] == '-' || token[0]-'0' < 10:
			n.number(c, token)
		}
	}
	if len(stack) != 1 {
		c.note(Opaque, "an expression that cannot be read")
	}
}

// treeToken is pg_strtok.
func treeToken(text []byte) (token, rest []byte) {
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

func (n *treeNode) number(c *code, token []byte) {
	value := number(token)
	switch n.field {
	case ":constvalue": // its length, and its bytes
		b, _ := strconv.Atoi(string(token))
		n.datum = append(n.datum, byte(b))
	case ":funcid", ":relid":
		n.oid = value
	case ":consttype", ":resulttype", ":funcresulttype", ":opresulttype":
		n.datumType = value
	case ":commandType":
		n.command = value
	case ":resultRelation":
		n.result = value
	}
	if class, found := treeFields[n.field]; found && (value >= firstUserOID || class == aFunction || class == aRelation) && value != 0 {
		c.refs = append(c.refs, ref{object: object{class, value}, as: read.set()})
	}
}

// Values of CmdType, and OIDs of types.
const (
	commandUpdate, commandInsert, commandDelete = 2, 3, 4

	boolType, textType, varcharType = 16, 25, 1043
)

func (n *treeNode) close(c *code) {
	switch n.tag {
	case "FUNCEXPR":
		f := ref{object: object{aFunction, n.oid}, as: read.set()}
		if args := n.children; len(args) >= 3 {
			f.first = args[0].constantText()
			f.secondIsNull = args[1].tag == "CONST" && len(args[1].datum) == 0
			if a := args[2]; a.tag == "CONST" && a.datumType == boolType && len(a.datum) > 1 {
				if f.third = no; len(bytes.Trim(a.datum[1:], "\x00")) > 0 {
					f.third = yes
				}
			}
		} else {
			f.third = no
			if len(args) > 0 && args[0].constantText() == epoch {
				f.first = epoch
			}
		}
		c.does |= n.typesAround()
		c.refs = append(c.refs, f)
	case "NEXTVALUEEXPR":
		c.does |= Draws
	case "SQLVALUEFUNCTION":
		c.does |= depends
	case "COERCEVIAIO":
		if ofTypes(n.datumType) != 0 || slices.Contains(textTypes, n.datumType) {
			c.does |= convertsValues | n.typesAround()
		}
	case "QUERY":
		if n.result == 0 {
			return
		}
		if int(n.result) > len(n.children) {
			c.note(Opaque, "an expression that cannot be read")
			return
		}
		as := insert.set() | update.set() | remove.set()
		switch {
		case n.command == commandUpdate:
			as = update.set() | defaults.set()
		case n.command == commandDelete:
			as = remove.set()
		case n.command == commandInsert && !n.upserts:
			as = insert.set()
		}
		c.refs = append(c.refs, ref{object: object{aRelation, n.children[n.result-1].oid}, as: as})
	}
}

// constantText is empty for a node that is no constant text.
func (n *treeNode) constantText() string {
	const lengthAndHeader = 1 + 4
	isText := n.datumType == textType || n.datumType == varcharType
	if n.tag != "CONST" || !isText || len(n.datum) <= lengthAndHeader {
		return ""
	}
	return string(n.datum[lengthAndHeader:])
}

// typesAround is ofTypes for a node's result and arguments. Parameters are left out, because a function's signature has their types.
func (n *treeNode) typesAround() Effects {
	types := ofTypes(n.datumType)
	for _, argument := range n.children {
		if argument.datumType != 0 {
			types |= ofTypes(argument.datumType)
		}
	}
	return types
}

// number is 0 for what is none.
func number(digits []byte) uint32 {
	n, _ := strconv.ParseUint(string(digits), 10, 32)
	return uint32(n)
}
