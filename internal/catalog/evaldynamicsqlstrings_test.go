package catalog

import (
	"slices"
	"strings"
	"testing"

	"fencepost/internal/sqltext"
)

// checkBuiltTexts compares the values of constant expressions with the server's.
func checkBuiltTexts(s *server) {
	var expressions []string
	for _, value := range []string{`'app'`, `'App'`, `''`, `'1a'`, `'a1_'`, `'a$'`, `'a.b'`, `'é'`, `'it''s'`, `'"'`, `E'\\'`, `E'\\\''`, `$x$\'$x$`,
		`U&'\0061'`, "'a'\n'b'", `'%L'`, `'user'`, `'set'`, `0`, `12`, `TRUE`, `false::text`, `CAST('a' AS varchar)`, `('a'::name || true)`} {
		for _, form := range []string{"format('%L', ?)", "format('%I_x', ?)", "format('%s%%', ?)", "format('%2$L %1$I %s', 'a', ?)", "quote_literal(?)",
			"quote_nullable(?)", "quote_ident(?::text)", "'a' || ?", "quote_literal(format('%L', ?))"} {
			expressions = append(expressions, strings.ReplaceAll(form, "?", value))
		}
	}
	expressions = append(expressions, "format('%L [%s]', NULL, NULL::text)", "quote_nullable(NULL)")
	for _, expression := range expressions {
		r := sourceText{l: sqltext.NewLexer([]byte(expression))}
		got, _ := r.evalStringAt(0)
		if want := s.exec("SELECT " + expression); string(got.text) != want || got.certainty != exactText {
			s.Errorf("%s is %s with certainty %d, want %s", expression, got.text, got.certainty, want)
		}
	}
	for _, keyword := range s.names(100, "SELECT word FROM pg_get_keywords() WHERE quote_ident(word) <> word") {
		if !slices.Contains(quotedKeywords, keyword) {
			s.Errorf("%s is not in quotedKeywords", keyword)
		}
	}
}

func TestBuiltTextsAreBounded(t *testing.T) {
	expression := "'0123456789'"
	for range maxExpressionDepth {
		expression = "format('" + strings.Repeat("%1$s", 100) + "', " + expression + ")"
	}
	r := sourceText{l: sqltext.NewLexer([]byte(expression))}
	if got, _ := r.evalStringAt(0); got.certainty != anySQL || r.builtBytes > 2*maxGrowth*len(expression) {
		t.Errorf("%d bytes were built, with certainty %d", r.builtBytes, got.certainty)
	}
}

// A long function must not use up the budget that its last statement needs.
func TestConstantAfterManyExecutes(t *testing.T) {
	body := "DECLARE q text; BEGIN " + strings.Repeat("q := format('TABLE %I', t); EXECUTE q; ", 100) +
		"EXECUTE format('SELECT set_config(%L, %L, false)', 'search_path', t); END"
	var found bodyAnalysis
	analyzeFunctionSource(&found, []byte(body), "plpgsql")
	if found.flags&SetsComputedName != 0 || !slices.Contains(found.changedSettings, "search_path") {
		t.Errorf("%v, with the settings %v", found.flags, found.changedSettings)
	}
}
