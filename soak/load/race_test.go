//go:build race

package load

// raceDetector: the tests run under it, so Fencepost does, too.
const raceDetector = true
