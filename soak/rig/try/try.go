// Package try is for runs that read like a script, of which every error is the end and the result:
//
//	func (l *lab) prepare(ctx context.Context) (err error) {
//		defer try.Catch(&err)
//		l.server = try.Get(start(ctx))
//		try.To(l.server.Exec(ctx, schema))
//		return nil
//	}
//
// It is for test support, and for the goroutine of the function that catches.
package try

// ended is what a script panics with.
type ended struct{ error }

// To ends the script if there is an error.
func To(err error) {
	if err != nil {
		panic(ended{err})
	}
}

// Get is To for a function that returns something besides.
func Get[T any](v T, err error) T {
	To(err)
	return v
}

// Catch makes the error that ended the script its result. Any other panic goes on.
func Catch(result *error) {
	switch p := recover().(type) {
	case nil:
	case ended:
		*result = p.error
	default:
		panic(p)
	}
}

// Must ends a test at an error.
func Must(t interface {
	Helper()
	Fatal(args ...any)
}, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
