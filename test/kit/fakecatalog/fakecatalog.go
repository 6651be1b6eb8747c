// Package fakecatalog answers catalog.Fetch with rows that a test supplies.
package fakecatalog

import "bytes"

// Rows is a catalog.Querier that answers every query with these rows. Bars divide their columns, of which there are at most eight.
type Rows []string

// Query implements catalog.Querier.
func (rows Rows) Query(_ string, row func(columns [][]byte) error) error {
	for _, text := range rows {
		if err := row(bytes.SplitN([]byte(text), []byte("|"), 8)); err != nil {
			return err
		}
	}
	return nil
}
