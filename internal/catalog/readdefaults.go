package catalog

import "fencepost/internal/ownsql"

// readDefaults are the settings whose default can change the result of a read, and can differ between a primary and its standby.
// TimeZone, DateStyle and the other parameters that are always tracked are missing, because each connection is given the client's values.
// So is bytea_output, because drivers decode both of its formats to the same value.
const readDefaults = `array_nulls,default_text_search_config,extra_float_digits,gin_fuzzy_search_limit,intervalstyle,lc_monetary,lc_numeric,` +
	`lc_time,quote_all_identifiers,row_security,search_path,timezone_abbreviations,transform_null_equals,xmlbinary,xmloption`

// readDefaultsPart returns a hash of these defaults, whatever the session has set. With a NULL value, set_config resets a setting and
// returns its default, which is much cheaper than reading pg_settings. That also undoes CatalogOnly.
const readDefaultsPart = `SELECT 'reads', true, hashtextextended(array_agg(set_config(name, NULL, true))::text, 0)` +
	` FROM unnest('{` + readDefaults + `}'::text[]) AS name;` + ownsql.CatalogOnly + `;`
