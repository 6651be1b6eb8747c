package e2e

// CreateServerSign makes the function public.server(), which tells a test where a read has run. Whatever names a server or reads its
// settings keeps a statement on the primary. So the function shows whether ASSERT is checked, which Fencepost does not compare.
// It returns 'S' on a server whose ServerSign is off, and 'on primary' elsewhere.
const CreateServerSign = `CREATE FUNCTION public.server() RETURNS text STABLE LANGUAGE plpgsql
	AS $$BEGIN ASSERT false; RETURN 'S'; EXCEPTION WHEN assert_failure THEN RETURN 'on primary'; END$$`

// ServerSign is the setting for that function.
const ServerSign = "plpgsql.check_asserts"
