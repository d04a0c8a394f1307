// Package drill holds the tests that need real processes: they build the binary, run it, kill it, and check the
// resulting state. The package contains only tests.
package drill
