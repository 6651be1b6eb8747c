package sqltext

import "regexp"

// StatementListing says what a text wants from pg_prepared_statements.
type StatementListing struct {
	// LooksUpName says that the text compares the column name with a constant or a parameter.
	LooksUpName bool
	// ReadsDefinitions says that the text may read the SQL or the types of a statement.
	ReadsDefinitions bool
}

// These patterns ignore the tokens, so that they also match in the body of a DO block.
var (
	nameLookup     = regexp.MustCompile(`(?i)\bname"?\s*(=|in\s*\()\s*['$]`)
	definitionRead = regexp.MustCompile(`(?i)\b(statement|parameter_types|result_types|table)\b|json|xml|[^(]\*`)
)

// AnalyzeStatementListing is for a text that names pg_prepared_statements.
func AnalyzeStatementListing(text []byte) StatementListing {
	return StatementListing{LooksUpName: nameLookup.Match(text), ReadsDefinitions: definitionRead.Match(text)}
}
