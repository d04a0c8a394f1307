// Command mutate finds the clauses of a package that no test depends on. It disables one clause at a time, and reports
// each such mutant that passes the tests. docs/howto/mutation.md describes its use.
//
// All mutants are compiled into one test binary, through an overlay, and an environment variable selects one of them.
// Start with mutants.go.
package main
