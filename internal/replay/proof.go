package replay

import (
	"bytes"
	_ "embed" // the question to the catalogue
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Guard begins the block in which a write fails.
const Guard = "BEGIN READ ONLY"

// The SQL of a Proof.
var (
	// ShowTrees makes the server send the tree of each statement that it parses, with views and policies expanded. The server logs
	// the trees too, unless the role may turn that off, so the statements must have no values.
	ShowTrees = beginProof + "SELECT pg_catalog.set_config('log_min_messages','fatal',true) WHERE pg_catalog.current_setting('is_superuser')::pg_catalog.bool;" +
		"SET LOCAL debug_print_parse=off;SET LOCAL debug_print_plan=off;" +
		"SET LOCAL client_min_messages=log;SET LOCAL debug_pretty_print=off;SET LOCAL debug_print_rewritten=on"
	// LookUp begins each question to the catalogue. The client's search_path has no say in it.
	LookUp = beginProof + ownsql.SetSafeSearchPath + ";"

	beginProof = Guard + ";" + ownsql.SetReadCommitted + ";" + ownsql.DisableTimeouts
)

// showLexerSettings asks for the settings that decide where a string such as '\' ends.
const showLexerSettings = "SHOW standard_conforming_strings;SHOW client_encoding;SHOW server_encoding"

//go:embed catalogue.sql
var catalogue string

const (
	firstUserOID = 16384 // FirstNormalObjectId
	maxRounds    = 12    // of questions; each follows references one step further
)

// Proof finds out from a server whether statements only read. The server parses them without the values of their constants, and
// runs none. Then the catalogue is asked about every function, operator, relation and type in their trees, and about those that these
// lead to. Anything unknown counts against the replay.
type Proof struct {
	// Texts are the statements, as RequestSummary.LastStatementText has them.
	Texts [][]byte
	// Functions are trusted, by schema.name.
	Functions []string
	// Block: the statements are those of a transaction, whose default isolation level must be READ COMMITTED.
	Block bool

	// Trusted: the proof rests on Functions, so the first run may have had an effect after all.
	Trusted bool

	awaitsLexerSettings bool

	against string
	rounds  int
	seen    map[object]bool
	open    map[class][]string // OIDs not asked about yet
}

// class is a kind of object, under the name that catalogue.sql has for it.
type class string

const (
	function class = "function"
	operator class = "operator"
	relation class = "relation"
	dataType class = "type"
)

type object struct {
	class class
	oid   uint64
}

// Start returns the first messages for a server at rest outside of a block.
func (p *Proof) Start() []byte {
	p.against, p.rounds, p.seen, p.open = "", 0, map[object]bool{}, map[class][]string{}
	out, ok := p.parseTexts(sqltext.LexerSettings{})
	p.awaitsLexerSettings = !ok
	if p.awaitsLexerSettings {
		return wire.AppendQuery(nil, showLexerSettings)
	}
	return out
}

// parseTexts returns the messages that make the server show the trees. ok is false if the constants of a text cannot be replaced.
func (p *Proof) parseTexts(settings sqltext.LexerSettings) (out []byte, ok bool) {
	out = wire.AppendQuery(nil, ShowTrees)
	for _, text := range p.Texts {
		sql, ok := sqltext.ReplaceConstants(text, settings)
		if !ok {
			return nil, false
		}
		out = request.Parse{Text: text}.AppendWithSQL(out, sql)
		// Bind reads a declared parameter even if the tree does not use it.
		for oid := range request.ParameterTypes(text) {
			p.add(dataType, fmt.Sprint(oid))
		}
	}
	return wire.AppendQuery(wire.AppendSync(out), "ROLLBACK"), true
}

// onLexerSettings is Step for the answers to showLexerSettings.
func (p *Proof) onLexerSettings(answers []byte) (next []byte, against string) {
	p.awaitsLexerSettings = false
	rows := wire.Rows(answers)
	if len(rows) != 3 {
		return nil, "the analysis is incomplete"
	}
	settings := sqltext.LexerSettings{ConformingStrings: sqltext.ConformingOff, HasServerEncoding: slices.EqualFunc(rows[1], rows[2], bytes.Equal)}
	if slices.EqualFunc(rows[0], [][]byte{[]byte("on")}, bytes.Equal) {
		settings.ConformingStrings = sqltext.ConformingOn
	}
	next, ok := p.parseTexts(settings)
	if !ok {
		return nil, "a statement whose constants cannot be left out of the analysis"
	}
	return next, ""
}

// Step takes all answers to the last messages. It returns the next messages, or an objection, or neither: the proof holds.
func (p *Proof) Step(answers []byte) (next []byte, against string) {
	if p.awaitsLexerSettings {
		return p.onLexerSettings(answers)
	}
	ready, parsed, tree, complete := 0, 0, false, false
	for m := range wire.Messages(answers) {
		switch body := m.Body; m.Type {
		case wire.MsgErrorResponse:
			f, _ := wire.ErrorFields(body)
			return nil, "the analysis failed with SQLSTATE " + string(f.Code)
		case wire.MsgReadyForQuery:
			ready++
		case wire.MsgNoticeResponse:
			if f, _ := wire.ErrorFields(body); p.rounds == 0 && ready == 1 && string(f.Message) == "rewritten parse tree:" {
				tree = strings.Contains(string(f.Detail), "{QUERY")
				p.tree(string(f.Detail))
			}
		case wire.MsgParseComplete:
			if tree {
				parsed, tree = parsed+1, false
			}
		case wire.MsgDataRow:
			if row, ok := wire.Columns(body, 2); ok && p.rounds > 0 {
				complete = complete || string(row[0]) == "isolation"
				p.row(string(row[0]), string(row[1]))
			}
		}
	}
	if p.rounds == 0 {
		complete = parsed == len(p.Texts)
	}
	switch p.rounds++; {
	case p.against != "":
		return nil, p.against
	case !complete || p.rounds > maxRounds:
		return nil, "the analysis is incomplete"
	case len(p.open) == 0 && (!p.Block || p.rounds > 1):
		return nil, ""
	}
	sql := catalogue
	for _, c := range []class{function, operator, relation, dataType} {
		sql = strings.ReplaceAll(sql, "$"+string(c), "'{"+strings.Join(p.open[c], ",")+"}'::oid[]")
	}
	clear(p.open)
	return wire.AppendQuery(nil, LookUp+sql+";ROLLBACK"), ""
}

// add notes an object to ask about, if word is an OID. Built-in types, operators and relations lead to nothing that writes.
func (p *Proof) add(c class, word string) {
	oid, err := strconv.ParseUint(word, 10, 32)
	if o := (object{c, oid}); err == nil && !p.seen[o] && (oid >= firstUserOID || c == function && oid != 0) {
		p.seen[o], p.open[c] = true, append(p.open[c], word)
	}
}

// never are functions that no list makes safe: their effects pass a READ ONLY block, or they run code that no tree shows.
var never = regexp.MustCompile(`\.dblink|^pg_catalog\.(pg_(try_)?advisory_.*|set_config|pg_notify|(next|set|curr|last)val|.*_to_xml.*|` +
	`(domain|record|array|range|multirange)_(in|recv)|pg_input_.*)$`)

func (p *Proof) row(kind, value string) {
	switch kind {
	case string(function), string(relation), string(dataType):
		p.add(class(kind), value)
	case "tree":
		p.tree(value)
	case "harmless", "opaque":
		p.function(value, kind == "harmless")
	case "volatile built-in":
		p.function(value, catalog.IsReadOnlyBuiltin(strings.TrimPrefix(value, "pg_catalog.")))
	case "isolation":
		if p.Block && value != "read committed" {
			p.against = "isolation level " + value
		}
	default:
		p.against = kind + " " + value
	}
}

func (p *Proof) function(name string, isHarmless bool) {
	p.Trusted = p.Trusted || !isHarmless
	if never.MatchString(name) || !isHarmless && !slices.Contains(p.Functions, name) {
		p.against = "function " + name
	}
}

// nodes are the parts of a tree that call nothing but what their fields name. ROWMARKCLAUSE, NEXTVALUEEXPR and TABLESAMPLECLAUSE are
// left out on purpose.
var nodes = strings.Fields(`QUERY RTE RANGETBLENTRY RTEPERMISSIONINFO RANGETBLREF RANGETBLFUNCTION ALIAS FROMEXPR JOINEXPR TARGETENTRY
	VAR CONST PARAM AGGREF GROUPINGFUNC GROUPINGSET WINDOWFUNC WINDOWCLAUSE SORTGROUPCLAUSE SUBSCRIPTINGREF FUNCEXPR NAMEDARGEXPR OPEXPR
	DISTINCTEXPR NULLIFEXPR SCALARARRAYOPEXPR BOOLEXPR SUBLINK FIELDSELECT RELABELTYPE COERCEVIAIO ARRAYCOERCEEXPR CONVERTROWTYPEEXPR
	COLLATE COLLATEEXPR CASE CASEEXPR WHEN CASEWHEN CASETESTEXPR ARRAY ARRAYEXPR ROW ROWEXPR ROWCOMPARE ROWCOMPAREEXPR COALESCE
	COALESCEEXPR MINMAX MINMAXEXPR SQLVALUEFUNCTION NULLTEST BOOLEANTEST COERCETODOMAIN COERCETODOMAINVALUE COMMONTABLEEXPR
	SETOPERATIONSTMT JSONFORMAT JSONRETURNING JSONVALUEEXPR JSONCONSTRUCTOREXPR JSONISPREDICATE JSONEXPR JSONBEHAVIOR`)

// tree reads the output of PostgreSQL's nodeToString. It ignores the escapes in names: a name that looks like a node or a field can
// add an objection and hide none.
func (p *Proof) tree(text string) {
	field := ""
	for word := range strings.FieldsSeq(strings.NewReplacer("{", " {", "}", " ", "(", " ", ")", " ").Replace(text)) {
		switch {
		case word[0] == '{':
			if field = ""; word == "{ROWMARKCLAUSE" {
				p.against = "a locking clause"
			} else if !slices.Contains(nodes, word[1:]) && p.against == "" {
				p.against = "a construct that is not known to be a read"
			}
		case word[0] == ':':
			field = strings.ToLower(word[1:])
		case field == "commandtype" && word != "1":
			p.against = "a statement that writes"
		case strings.HasSuffix(field, "funcid"), strings.HasSuffix(field, "fnoid"), strings.HasSuffix(field, "inrangefunc"):
			p.add(function, word)
		case field == "opno", field == "opnos", field == "eqop", field == "sortop":
			p.add(operator, word)
		case field == "relid":
			p.add(relation, word)
		case strings.Contains(field, "typ") && !strings.Contains(field, "mod"):
			p.add(dataType, word)
		}
	}
}
