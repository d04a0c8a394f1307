// Package planted proves that the tests can fail. A planted bug is a small text
// file in testdata: an edit that breaks one rule of docs/design.md, and the name of the
// test that must catch it. `go test ./tools/planted -run TestPlantedBugsAreCaught`
// builds that test with the edit laid over the source (the checkout is never
// touched) and requires it to fail; without the edit it must pass.
//
// The format, by example:
//
//	what: CheckPath takes ".." segments
//	rule: docs/api.md "Paths"
//	package: ./cluster/model
//	run: TestCheckPath_
//	env: TIERCEL_LOG=1
//	seeds: 200
//	expect: segment
//	timeout: 2m
//
//	--- file cluster/model/limits.go
//	--- old
//			case ".", "..":
//	--- new
//			case ".":
//	--- end
//
// Header: what, rule, package (one) and run (a -run pattern) are required; env
// (space-separated), expect (a regular expression that the failing output must
// match, so that the right checker is the one that catches it) and timeout (of
// one run of the test, default 10m) are not. Then one or more edits; old and new are whole lines,
// white space included, old must occur exactly once, and new may be empty.
//
// With seeds: N, the test runs with TIERCEL_SEED=1, 2 and so on up to N, until a run catches the bug. Any change of
// timing changes which seeds do, so choose N far above the first one that does today.
//
// These do not count as caught: an edit whose old text is not found (planted bugs stay in step with the code), a mutant
// that does not compile, a pattern that runs no test, a test that fails without the edit, a test that was killed, and
// one that ran out of time.
//
// Read first: bug.go (the format), harness.go (one trial), shared.go (one build for many bugs).
package planted
