// Package e2e is the equipment of the end-to-end tests, which stand in its subfolders, one for each subject. They test Fencepost as
// its users meet it: a built process in front of real PostgreSQL, with real drivers, with a raw client that sends what no driver
// would, and with servers that misbehave.
//
// Whatever can be is done twice, once straight against the server and once through Fencepost, and what came back is
// compared. docs/dev/testing.md says how the tests are run and what they need.
//
// The tests import this package with a dot, so that a test reads like the conversation that it is about.
package e2e
