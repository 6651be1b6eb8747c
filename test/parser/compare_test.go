package parser

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	postgres "github.com/wasilibs/go-pgquery/parser"

	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// probe is the name whose place in the syntax tree is looked up. The other names take its place in the text afterwards.
const probe = "setseed"

const probeNode = `\{"String":\{"sval":"` + probe + `"\}\}`

// These match the syntax tree as JSON.
var (
	callsProbe   = regexp.MustCompile(`"funcname":\[(\{"String":\{"sval":"pg_catalog"\}\},)?` + probeNode + `\]`)
	selectsProbe = regexp.MustCompile(`"fields":\[[^]]+,` + probeNode + `\]|("indirection":\[|\}\}\},|"\}\},)` + probeNode + `[^]]*\]\}`)
	runsQuery    = regexp.MustCompile(`^[^[]*\[\{"stmt":\{"(Select|Insert|Update|Delete|Merge|Explain|Call|Copy|DeclareCursor|CreateTableAs)Stmt"`)
	commits      = regexp.MustCompile(`"TRANS_STMT_(COMMIT|PREPARE)"`)
	hasInnerList = regexp.MustCompile(`"RuleStmt"|"sql_body"`)
	indexCode    = regexp.MustCompile(`"expr"|"whereClause"|"opclassopts"`) // The options of an operator class look like a call.
	addsCode     = regexp.MustCompile(`"(FuncCall|A_Expr|ColumnRef|SubLink)"|` +
		`"AT_(AlterColumnType|Enable|Attach|AddInherit|AddIdentity)|"CONSTR_(CHECK|FOREIGN|EXCLUSION|IDENTITY|GENERATED)"|"defname":"cache"`)
	// typeName finds the first part of each type's name. The grammar qualifies the types that are keywords.
	typeName    = regexp.MustCompile(`"typeName":\{"names":\[\{"String":\{"sval":"([^"]*)"`)
	builtinType = regexp.MustCompile(`^(pg_catalog|text|date|timestamptz|jsonb?|uuid|bytea|inet)$`)
)

// verdict is what both readers say about a text where no code of the database is suspect.
type verdict struct {
	facts   sqltext.Facts
	effects catalog.EffectFlags
}

func judge(sql string) verdict {
	return verdict{sqltext.Analyze([]byte(sql), nil), catalog.AssumeHarmless.IndirectEffectsOf([]byte(sql)).Flags}
}

func (v verdict) pinsOrRefuses() bool {
	return v.facts.MayAffectSession(sqltext.LeavesInvisibleState|sqltext.PinsSession) ||
		v.effects&(catalog.LeavesHiddenState|catalog.SetsComputedName|catalog.ReadsCurrval) != 0
}

// protections are functions of one argument, with the effects of which one keeps their state from the next client.
var protections = map[string]catalog.EffectFlags{
	probe:              catalog.LeavesHiddenState | catalog.RunsOpaqueCode,
	"pg_advisory_lock": catalog.MayTakeSessionLock,
	"pg_backup_start":  catalog.LeavesHiddenState | catalog.MayLeaveHiddenState,
	"nextval":          catalog.AdvancesSequence,
	"currval":          catalog.ReadsCurrval | catalog.RunsOpaqueCode,
}

// comparison counts what it has compared, so that a test can show that it had something to compare.
type comparison struct {
	*testing.T
	statements, calls, fields, others int
}

func (c *comparison) requireAtLeast(n int) {
	c.Logf("%d texts; the name as a call %d times, after a dot %d times, elsewhere %d times", c.statements, c.calls, c.fields, c.others)
	if min(c.statements, c.calls, c.fields, c.others) < n {
		c.Errorf("fewer than %d of some kind", n)
	}
}

// compareStatements checks what the readers say about a text as a whole, and returns its tree. That is empty if the parser refuses it.
func (c *comparison) compareStatements(sql string) (tree string) {
	tree, err := postgres.ParseToJSON(sql)
	if err != nil {
		return ""
	}
	c.statements++
	v, count := judge(sql), strings.Count(tree, `{"stmt":`)
	isCertain := v.facts.Kind != sqltext.KindUnknown && !hasInnerList.MatchString(tree)
	if isCertain && int(v.facts.StatementCount) != count {
		c.Errorf("%q: %d statements, want %d", sql, v.facts.StatementCount, count)
	}
	if commits.MatchString(tree) && v.facts.TxnEffect != sqltext.MayCommit {
		c.Errorf("%q: the commit is missed", sql)
	}
	defines := v.effects&catalog.RunsDDL != 0
	if count == 1 && strings.Contains(tree, `{"stmt":{"IndexStmt"`) && defines != indexCode.MatchString(tree) {
		c.Errorf("%q: outdates the catalog: %t", sql, defines)
	}
	isAlter := strings.Contains(tree, `{"stmt":{"Alter`) || strings.Contains(tree, `{"stmt":{"Rename`)
	addsName := strings.Count(tree, `"renameType"`) > strings.Count(tree, `"renameType":"OBJECT_COLUMN"`)
	if isAlter && !defines && (addsName || addsCode.MatchString(tree) || namesOtherType(tree)) {
		c.Errorf("%q: does not outdate the catalog", sql)
	}
	return tree
}

// namesOtherType reports whether a tree has a type that may be a domain of which the catalog says nothing.
func namesOtherType(tree string) bool {
	return slices.ContainsFunc(typeName.FindAllStringSubmatch(tree, -1), func(found []string) bool { return !builtinType.MatchString(found[1]) })
}

// compareProbe checks a text that has the probe once.
func (c *comparison) compareProbe(sql string) {
	tree, err := postgres.ParseToJSON(sql)
	if err != nil || !runsQuery.MatchString(tree) || isOutOfScope(tree) {
		return
	}
	as := func(function string) verdict { return judge(strings.Replace(sql, probe, function, 1)) }
	isCall := callsProbe.MatchString(tree)
	isField := !isCall && selectsProbe.MatchString(tree)
	// Whatever else the text does, it does with a harmless name too. A constant has no fields, so a name after it is a call.
	mayPin := isCall || as("harmless").pinsOrRefuses() || isField && selectsFromConstant.MatchString(tree)
	for function, protects := range protections {
		v := as(function)
		if (isCall || isField) && v.effects&protects == 0 {
			c.Errorf("%q: %s is missed", sql, function)
			return
		}
		if !mayPin && v.pinsOrRefuses() {
			c.Errorf("%q: %s is no call, but pins or refuses", sql, function)
			return
		}
	}
	switch {
	case isCall:
		c.calls++
		c.compareCall(sql, as)
	case isField:
		c.fields++
	default:
		c.others++
	}
}

var (
	selectsFromConstant = regexp.MustCompile(`"A_Indirection":\{"arg":\{("TypeCast":\{"arg":\{)?"A_Const"`)
	hasTreat            = regexp.MustCompile(`(?i)treat`)
	namesOtherObject    = regexp.MustCompile(`"(funcname|names)":\[[^]]*` + probeNode + `\]|("defname"|"ExecuteStmt":\{"name"):"` + probe)
)

// isOutOfScope reports whether the probe names a function of another schema, a type, an option or a prepared statement. The readers may
// take these for the built-in function.
func isOutOfScope(tree string) bool {
	return !callsProbe.MatchString(tree) && namesOtherObject.MatchString(tree)
}

// compareCall checks that a call in the usual form is taken for certain, so that its client keeps the state.
func (c *comparison) compareCall(sql string, as func(function string) verdict) {
	if hasTreat.MatchString(sql) {
		return
	}
	if !as(probe).facts.MayAffectSession(sqltext.LeavesInvisibleState) || as(probe).effects&catalog.LeavesHiddenState == 0 {
		c.Errorf("%q: the call is doubted", sql)
	}
	if !as("set_config").facts.MayAffectSession(sqltext.ChangesSettings|sqltext.LeavesInvisibleState|sqltext.AffectsParsing) &&
		!endsWithTrue.MatchString(sql) {
		c.Errorf("%q: set_config is missed", sql)
	}
}

// endsWithTrue finds a last argument with which set_config lasts only as long as the transaction.
var endsWithTrue = regexp.MustCompile(`(?i),\s*'?(1|t|y|on|yes|true)'?(::\w+)?\s*\)`)
